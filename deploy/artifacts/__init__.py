"""What users download: images, archives, the Debian package, and their bill of materials.

`deploy/images` and `deploy/release` run it. Needs nothing but Python's standard library."""
