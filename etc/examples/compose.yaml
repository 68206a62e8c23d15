# One machine of a pair: a proxy, and haldir with the configuration in /etc/haldir/haldir.toml.
# Use this file on both machines. docs/install.md says how to start it, and which rights are for what.
services:
  proxy: # replace it by yours
    image: docker.io/library/nginx:stable
    container_name: proxy
    ports: ["80:80"]
    restart: always

  haldir:
    image: localhost/haldir:0.11.0
    container_name: haldir
    depends_on: [proxy] # so that haldir hands over before Compose stops the proxy
    network_mode: host
    cap_drop: [ALL]
    cap_add: [NET_ADMIN, NET_RAW, SYS_NICE]
    devices: [/dev/net/tun] # for the test of the firewall
    security_opt: [label=disable] # SELinux would deny access to the directories of the host
    volumes:
      - /etc/haldir:/etc/haldir:ro
      - /run/haldir:/run/haldir
      - /var/lib/haldir:/var/lib/haldir
    restart: always
    stop_grace_period: 5m
