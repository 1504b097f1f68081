"""Tests with real processes. See README.md."""
