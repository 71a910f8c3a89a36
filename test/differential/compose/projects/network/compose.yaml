# Names, networks and published ports.
services:
  proxy:
    image: example.test/web:1
    container_name: front-proxy
    links: ["api:backend"]
    ports:
      - "8180:80"
      - "8181-8182:81-82/udp"
      - "127.0.0.1:8183:83"
      - "84"
      - {target: 85, published: "8185", host_ip: 127.0.0.1, protocol: tcp, mode: ingress}
      - {target: 86, published: "8186", mode: host}
    networks: [front, existing]
    dns: 127.0.0.9
    dns_search: [example.test]
    dns_opt: ["timeout:1"]
    extra_hosts: {printer: 192.0.2.7}
    restart: always

  sidecar:
    image: example.test/app:1
    network_mode: service:proxy
    restart: always

  api:
    image: example.test/app:1
    hostname: api-host
    expose: ["8000"]
    networks:
      front:
        aliases: [api.example.test]
      back:
        interface_name: back0
        driver_opts: {com.docker.network.endpoint.sysctls: net.ipv4.conf.IFNAME.log_martians=1}
    restart: always

  database:
    image: example.test/app:1
    networks: [back]
    deploy: {endpoint_mode: dnsrr}
    restart: always

  on-host:
    image: example.test/app:1
    network_mode: host
    restart: always

  offline:
    image: example.test/app:1
    network_mode: none
    restart: always

networks:
  front:
    name: network-front
    driver: bridge
    attachable: true
    enable_ipv6: false
    labels: {com.example.zone: front}
    driver_opts: {com.docker.network.driver.mtu: "1400"}
  back:
    internal: true
    ipam:
      driver: default
      options: {}
      config:
        - subnet: 172.29.7.0/24
          ip_range: 172.29.7.128/25
          gateway: 172.29.7.1
          aux_addresses: {reserved: 172.29.7.130}
  existing: {external: true}
