#cloud-config
# Sets up two new machines as an HAProxy pair that shares a virtual IP (VIP). Name them web1
# and web2, and pass this file to both as user data. Before you do:
#
#   - Host the haldir package on your own web server, and put its URL in runcmd.
#   - Change the interface, the peers and the VIP.
#   - Add /etc/haproxy/haproxy.cfg to write_files, with HAProxy listening on *:80.
#
# In most clouds, you also need a script that moves the VIP. See docs/clouds.md.
packages: [curl, haproxy]

write_files:
  - path: /etc/haldir/haldir.toml
    content: |
      [[vrrp]]
      name = "web"
      interface = "eth0"
      router_id = 100
      priority = { web1 = 150, web2 = 100 }
      peers = ["192.0.2.1", "192.0.2.2"]   # list both nodes, since clouds don't support multicast
      addresses = ["192.0.2.100/24"]
      proxy = { process = "haproxy", ports = [80] }
      linger = "0s"                        # most cloud networks can't support it

runcmd:
  - curl --fail --silent --show-error --location --retry 5 --output /var/cache/haldir.deb https://packages.example.org/haldir_0.14.0_amd64.deb
  - apt-get install --yes /var/cache/haldir.deb
  - systemctl enable --now haldir
