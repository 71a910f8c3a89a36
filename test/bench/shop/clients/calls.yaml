name: calls
services:
  plain: &server
    image: shop-clients:1
    command: grpc-server http-server
    deploy: {placement: {constraints: [node.hostname==h2]}}
  routed:
    <<: *server
    x-http:
      - {port: 8000, internal: true}
      - {port: 50051, protocol: grpc, internal: true}
  channel:
    image: shop-clients:1
    command: channel
    depends_on: [plain, routed]
    deploy: {placement: {constraints: [node.hostname==h1]}}
