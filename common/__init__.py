"""Small, independent helpers that import no other package of Barnabas: formatting, escaping, backoff, TCP and the like.

Each module stands alone, so start with the one that you need.
"""
