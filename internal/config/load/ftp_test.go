package load

import (
	"fmt"
	"testing"
)

func TestOnlyNATWithoutAPassiveRangeNeedsTheFTPModule(t *testing.T) {
	const router = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24", "192.0.2.101/24"]
`
	count := 0
	service := func(forward, listen, more string) string {
		count++
		const table = "[[service]]\nname = 's%d'\nforward = %q\nlisten = [%s]\nreal = [{ address = '192.0.2.11' }]\n"
		return fmt.Sprintf(table, count, forward, listen) + more + "\n"
	}
	const control, passive, mark = "'192.0.2.100:21'", "'192.0.2.100:30000-30009'", "fwmark = 7"
	ftp := service("nat", control, "")
	tests := map[string]struct {
		services string
		want     bool
	}{
		"nat":                         {ftp, true},
		"nat with a mark":             {service("nat", control, mark), true},
		"next to a web service":       {ftp + service("nat", "'192.0.2.100:80', '192.0.2.100:8080-8081'", ""), true},
		"a range on another VIP":      {ftp + service("nat", "'192.0.2.101:30000-30009'", ""), true},
		"dr":                          {service("dr", control, ""), false},
		"snat":                        {service("snat", control, ""), false},
		"udp":                         {service("nat", control, "protocol = 'udp'"), false},
		"another port":                {service("nat", "'192.0.2.100:22'", ""), false},
		"its own range":               {service("nat", control+", "+passive, mark), false},
		"a range in a second service": {ftp + service("nat", passive, ""), false},
		"another FTP service that the module would break": {
			ftp + service("snat", "'192.0.2.101:21', '192.0.2.101:30000-30999'", mark), false,
		},
	}
	for name, test := range tests {
		if got := loadText(t, router+test.services, testHost()).NeedsFTPModule(); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}
