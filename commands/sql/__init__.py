"""`barnabas sql`: DuckDB answers one SELECT about topics as they are now. Only this package imports DuckDB."""
