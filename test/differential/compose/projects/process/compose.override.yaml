services:
  variables:
    environment: [FROM_OVERRIDE=yes]
