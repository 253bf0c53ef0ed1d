"""Tests of storage/damage."""
