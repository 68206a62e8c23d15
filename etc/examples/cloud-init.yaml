#cloud-config
# Makes two new machines a pair. Give both this file as user data, and the host names web1
# and web2. Put the package on a web server of yours, and write its URL below. Change the
# addresses and the interface. HAProxy must listen on port 80 of all addresses: add
# /etc/haproxy/haproxy.cfg to write_files.
packages: [curl, haproxy]

write_files:
  - path: /etc/haldir/haldir.toml
    content: |
      [[vrrp]]
      name = "web"
      interface = "eth0"
      router_id = 100
      priority = { web1 = 150, web2 = 100 }
      peers = ["192.0.2.1", "192.0.2.2"]   # both machines, because clouds have no multicast
      interval = "100ms"
      addresses = ["192.0.2.100/24"]
      track = [{ check = { port = 80 }, every = "300ms" }]
      keep_if_all_down = true

runcmd:
  - curl --fail --silent --show-error --location --retry 5 --output /var/cache/haldir.deb https://packages.example.org/haldir_0.11.0_amd64.deb
  - apt-get install --yes /var/cache/haldir.deb
  - systemctl enable --now haldir
