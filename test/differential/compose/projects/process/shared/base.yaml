services:
  base:
    image: example.test/app:1
    environment: {FROM_BASE: base}
