//go:build machines

package examples

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// deployedServer takes the two blocks of the page. Its download outlasts the pause of the drop-in.
const deployedServer = `pid /run/nginx.pid;
events {}
http {
	access_log off;
	%s
	server {
		listen 80;
		listen 443;
		%s
		location / { return 200 "$hostname\n"; }
		location /download { root /srv; limit_rate 1k; output_buffers 1 1k; }
	}
}
`

// deploy restarts the real servers in each way of the page. The unit shop is an alias of nginx.
func (p *production) deploy() {
	p.client.Kill() // it asks for /health, which now fails on purpose
	blocks := make(map[string][]testenv.Block)
	for _, b := range testenv.Blocks(p, "docs/deploy.md") {
		blocks[b.Language] = append(blocks[b.Language], b)
	}
	file := fmt.Sprintf(deployedServer, blocks["nginx"][0].Text, blocks["nginx"][1].Text)
	p.onEach("rs1,rs2", "echo "+quoted(file)+" >/etc/nginx/nginx.conf; truncate --size 25K /srv/download\n"+
		"ln -s /lib/systemd/system/nginx.service /etc/systemd/system/shop.service\n"+
		"systemctl daemon-reload; systemctl restart nginx")
	p.awaitHealth()

	loop := p.withOwnServers(testenv.Commands(p, "docs/deploy.md", "haldir drain $server"))
	p.withVisitors("the loop on the backup", func() { p.web2.expect(loop, nil) })

	playbook := p.withOwnServers(testenv.Commands(p, "docs/deploy.md", "ansible-playbook"))
	p.monitor.Write("/run/deploy.yml", testenv.Page(p, "etc/examples/deploy.yml"), 0o644)
	const setup = "cd /run; export LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_TIMEOUT=60\n"
	p.withVisitors("the playbook", func() { p.monitor.expect(setup+playbook, nil) })

	p.followBlock(blocks["ini"][0])
	p.withVisitors("the drop-in", func() { p.play(testenv.Commands(p, "docs/deploy.md", "rs2# reboot")) })

	loop = p.withOwnServers(testenv.Commands(p, "docs/deploy.md", "--no-wait"))
	p.withVisitors("the loop with a graceful stop", func() { p.web1.expect(loop, nil) })
}

// withOwnServers gives commands the addresses that the real servers have in this variant.
func (p *production) withOwnServers(commands string) string {
	if p.variant == "NAT" {
		return strings.ReplaceAll(commands, "192.0.2.", "10.1.0.")
	}
	return commands
}

// visitor is a client that opens one connection after the other, and never repeats a request.
type visitor struct {
	path      string
	keepAlive bool // it uses a connection until the server ends it
}

// withVisitors does some work while two clients of each kind run. Each request that fails fails the test.
func (p *production) withVisitors(name string, work func()) {
	ctx, cancel := context.WithCancel(p.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	kinds := []visitor{{path: "/"}, {path: "/", keepAlive: true}, {path: "/download"}}
	for _, v := range append(kinds, kinds...) {
		running.Go(func() {
			total := 0
			for syncx.Sleep(ctx, pace) == nil {
				answers, err := v.visit(ctx, p.monitor)
				if err != nil {
					p.Errorf("%s: %+v: %v", name, v, err)
				}
				total += answers
			}
			if total == 0 {
				p.Errorf("%s: %+v got no answer", name, v)
			}
			p.Logf("%s: %+v got %d answers", name, v, total)
		})
	}
	work()
	p.awaitHealth()
}

// visit uses one connection, and returns the number of complete answers.
func (v visitor) visit(ctx context.Context, from host) (answers int, err error) {
	conn, err := from.Dial(net.Dialer{Timeout: stallTimeout}, "tcp", "192.0.2.100:80")
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	c := &connection{Conn: conn, reader: bufio.NewReader(conn)}
	for open := true; open; answers++ {
		if answers > 0 && syncx.Sleep(ctx, pace) != nil {
			break
		}
		err := c.exchange(func(c *connection) error {
			response, err := c.get(v.path)
			if err != nil {
				return err
			}
			open = v.keepAlive && !response.Close
			_, err = io.Copy(io.Discard, response.Body)
			return err
		})
		if err != nil {
			return answers, err
		}
	}
	return answers, nil
}
