package keepalived

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"
	"testing/fstest"
)

func TestAddedAddresses(t *testing.T) {
	const main = `
$NET=192.0.2
include conf.d/*.conf
static_ipaddress {
    192.0.2.5/24 dev eth0
}
vrrp_instance A {
    virtual_ipaddress {
        ${NET}.100/24
        # 192.0.2.66
        @web2 192.0.2.102
    }
    virtual_routes {
        default via 192.0.2.67
    }
}
virtual_server 192.0.2.68 80 {
    real_server 192.0.2.69 80 {
    }
}
`
	const included = "vrrp_instance B {\n virtual_ipaddress_excluded {\n 2001:DB8:0::100/64\n }\n}\n"
	got, err := AddedAddresses(fstest.MapFS{
		"etc/keepalived/keepalived.conf": {Data: []byte(main)},
		"etc/keepalived/conf.d/b.conf":   {Data: []byte(included)},
	})
	if want := "[192.0.2.5 192.0.2.100 192.0.2.102 2001:db8::100]"; fmt.Sprint(got) != want || err != nil {
		t.Errorf("got %v and %v, want %s", got, err, want)
	}
	if got, err := AddedAddresses(fstest.MapFS{}); got != nil || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("without a config, got %v and %v", got, err)
	}
}
