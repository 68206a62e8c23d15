package secret

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

var hexKey = strings.Repeat("61", 32) // 32 times the letter a

// utf16 encodes ASCII text in UTF-16, little endian.
func utf16(text string) (encoded string) {
	for _, c := range []byte(text) {
		encoded += string([]byte{c, 0})
	}
	return encoded
}

func TestKeysOfAFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, PairKey)
	t.Setenv(credentialsVariable, "")
	if keys, err := ReadKeys(dir); keys != nil || err != nil {
		t.Errorf("without a file: %v, %v", keys, err)
	}
	made := NewKey()
	tests := map[string]struct {
		text, want string
		ids        []uint8
	}{
		"two keys": {
			"# old and new\r\n7 " + hexKey + "\r\n\r\n255  " + strings.Repeat(hexKey, 2) + "\n", "", []uint8{7, 255},
		},
		"from Windows":      {"\xff\xfe" + utf16("7 "+strings.ToUpper("ab"+hexKey[2:])+"\r\n"), "", []uint8{7}},
		"a byte-order mark": {"\ufeff7 " + hexKey, "", []uint8{7}},
		"empty":             {"", "the file has no key", nil},
		"cut":               {"7 " + hexKey[:62], "line 1: the key is not 32 to 64 octets", nil},
		"65 digits":         {"7 " + hexKey + "5", "line 1: the key is not 32 to 64 octets", nil},
		"not hex":           {"7 " + strings.Repeat("g", 64), "line 1: the key is not 32 to 64 octets", nil},
		"no ID":             {"\n" + hexKey, "line 2 is not a number from 1 to 255 and a key", nil},
		"ID out of range":   {"256 " + hexKey, "line 1 is not a number from 1 to 255 and a key", nil},
		"ID twice":          {"7 " + hexKey + "\n7 " + hexKey, "line 2: another key has the number 7", nil},
	}
	for name, c := range tests {
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		keys, err := ReadKeys(dir)
		wrongError := err != nil
		if c.want != "" {
			wrongError = err == nil || !strings.HasPrefix(err.Error(), path+": "+c.want)
		}
		if wrongError || len(keys) != len(c.ids) {
			t.Errorf("%s: %d keys, %v, want %v, %s", name, len(keys), err, c.ids, c.want)
		}
		for i, id := range c.ids {
			if i < len(keys) && keys[i].ID != id {
				t.Errorf("%s: key %d has the ID %d, want %d", name, i, keys[i].ID, id)
			}
		}
		shown := fmt.Sprintf("%v %+v %#v %v", keys, keys, keys, err)
		if strings.Contains(shown, hexKey[:8]) || strings.Contains(shown, "aaaa") {
			t.Errorf("%s: printed as %s", name, shown)
		}
	}
	if err := os.WriteFile(path, []byte(made), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := ReadKeys(dir)
	if err != nil || len(keys) != 1 || made == NewKey() {
		t.Fatalf("a new key: %v, %v", keys, err)
	}
	a := keys[0].Derive("a")
	b := keys[0].Derive("b")
	if len(a) != 32 || bytes.Equal(a, b) || !bytes.Equal(a, keys[0].Derive("a")) {
		t.Errorf("derived for two purposes: %x, %x", a, b)
	}
}

func TestKeysThatOthersCanRead(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, PairKey)
	if err := os.WriteFile(path, []byte("7 "+hexKey), 0o640); err != nil {
		t.Fatal(err)
	}
	t.Setenv(credentialsVariable, "")
	keys, err := ReadKeys(dir)
	want := fmt.Sprintf("other users can access %s, so it is not used (remedy: chmod 600 %s)", path, path)
	if keys != nil || fmt.Sprint(err) != want {
		t.Errorf("mode 640: %v, %v, want %s", keys, err, want)
	}
	t.Setenv(credentialsVariable, dir) // systemd grants access by an ACL, which looks like mode 640
	if keys, err := ReadKeys(t.TempDir()); len(keys) != 1 || err != nil {
		t.Errorf("as a credential: %v, %v", keys, err)
	}
}

func TestKeysForAdverts(t *testing.T) {
	dir := t.TempDir()
	t.Setenv(credentialsVariable, "")
	read := func(text string) (pair, adverts []Key) {
		t.Helper()
		err := os.WriteFile(filepath.Join(dir, PairKey), []byte(text), 0o600)
		if err == nil {
			pair, err = ReadKeys(dir)
		}
		if err == nil {
			adverts, err = ReadAdvertKeys(dir)
		}
		if err != nil {
			t.Fatal(err)
		}
		return pair, adverts
	}
	pair, adverts := read("7 " + hexKey + "\n")
	oneOfEach := len(pair) == 1 && len(adverts) == 1
	if !oneOfEach || adverts[0].ID != 7 || len(adverts[0].Secret) != 32 || adverts[0].Secret == pair[0].Secret {
		t.Errorf("%d keys of the pair, %d for adverts; want one of each, which differ", len(pair), len(adverts))
	}
	pair, adverts = read("7 " + hexKey + "\nvrrp 7 " + hexKey + "\n")
	if len(pair) != 1 || len(adverts) != 1 || adverts[0].Secret != pair[0].Secret {
		t.Errorf("%d keys of the pair, %d for adverts; want the one in the file for adverts", len(pair), len(adverts))
	}
}
