"""Trials of the Helm chart and of the image on a real Kubernetes of three machines."""
