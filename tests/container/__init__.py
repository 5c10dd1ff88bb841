"""Tests of the container image's entry point and of the Kubernetes manifest."""
