package keepalived

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestLdirectordConfigLeadsToTheImportOfItsTable(t *testing.T) {
	for _, service := range []string{"virtual=192.0.2.100:80", "virtual = 7", "virtual6=[2001:db8::100]:80"} {
		text := joinLines("checkinterval=1", service, "\treal=192.0.2.11:80 gate", "\treceive=\"OK\"")
		files := fstest.MapFS{"ldirectord.cf": {Data: []byte(text)}}
		_, asKeepalived := Import(files, []Source{{Path: "/ldirectord.cf", Name: "ldirectord.cf"}})
		_, asTable := ImportIPVS("ldirectord.cf", strings.NewReader(text))
		for _, err := range []error{asKeepalived, asTable} {
			wantAll(t, fmt.Sprint(err),
				"ldirectord.cf: this is an ldirectord config", "ipvsadm-save -n | haldir import ipvsadm", "docs/scripts.md")
		}
	}
}
