"""Damaged replicas on whole nodes, in virtual time unless a file says otherwise."""
