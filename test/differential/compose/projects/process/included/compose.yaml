services:
  included:
    image: example.test/app:1
    command: [work, "${QUEUE}"]
    deploy:
      resources:
        limits: {cpus: "0.75", memory: 96m, pids: 150}
        reservations: {cpus: "0.01", memory: 16m}
