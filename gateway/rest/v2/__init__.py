"""Version 2 of the interface: producers, consumers, and a look at topics."""
