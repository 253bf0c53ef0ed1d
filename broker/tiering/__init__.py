"""Tiered storage (KIP-405). A node without it imports nothing from here."""
