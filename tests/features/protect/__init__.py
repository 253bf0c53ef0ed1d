"""`barnabas topic protect`, against every kind of client."""
