"""The registry as a pure function of its topic: records in, answers and new records out."""
