"""Measures what distance costs, with delayed packets between network namespaces."""
