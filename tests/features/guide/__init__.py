"""Runs the commands and programs of the tutorial, and of the pages on clients, commands and troubleshooting."""
