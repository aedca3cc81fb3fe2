# The one value that is required.
image: registry.example.com/outboard:1
