"""What `deploy/test` runs, in which order, and what it prints."""
