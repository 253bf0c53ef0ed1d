"""`barnabas migrate topics`, between real nodes and from other implementations."""
