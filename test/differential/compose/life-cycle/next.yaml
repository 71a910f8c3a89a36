# The change of the second deployment.
services:
  database:
    environment: {VERSION: "2"}
