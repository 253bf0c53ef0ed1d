"""Clusters of real processes that lose every disk, and come back from their backup."""
