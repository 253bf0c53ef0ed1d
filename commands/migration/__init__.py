"""The options and the output of `barnabas migrate topics`. The logic is in `admin/migration/`."""
