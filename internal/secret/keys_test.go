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
	upperCaseKey := strings.ToUpper("ab" + hexKey[2:])
	tests := map[string]struct {
		text, want string
		ids        []uint8
	}{
		"two keys": {
			text: "# old and new\r\n7 " + hexKey + "\r\n\r\n255  " + strings.Repeat(hexKey, 2) + "\n",
			ids:  []uint8{7, 255},
		},
		"from Windows":      {text: "\xff\xfe" + utf16("7 "+upperCaseKey+"\r\n"), ids: []uint8{7}},
		"a byte-order mark": {text: "\ufeff7 " + hexKey, ids: []uint8{7}},
		"carriage returns":  {text: "# two\r7 " + hexKey + "\r8 " + hexKey + "\r", ids: []uint8{7, 8}},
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
	if err != nil || len(keys) != 1 {
		t.Fatalf("a new key: %v, %v", keys, err)
	}
	if second := NewKey(); second == made {
		t.Fatal("two new keys are equal")
	}
	a := keys[0].Derive("a")
	b := keys[0].Derive("b")
	if len(a) != 32 || bytes.Equal(a, b) {
		t.Errorf("derived for two purposes: %x, %x", a, b)
	}
	if again := keys[0].Derive("a"); !bytes.Equal(a, again) {
		t.Errorf("derived twice for one purpose: %x, %x", a, again)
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
	read := func(text string) (pairKey, advertKey Key) {
		t.Helper()
		path := filepath.Join(dir, PairKey)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		pair, err := ReadKeys(dir)
		if err != nil {
			t.Fatal(err)
		}
		adverts, err := ReadAdvertKeys(dir)
		if err != nil {
			t.Fatal(err)
		}
		if len(pair) != 1 || len(adverts) != 1 {
			t.Fatalf("%d keys of the pair, %d for adverts; want one of each", len(pair), len(adverts))
		}
		return pair[0], adverts[0]
	}
	pair, advert := read("7 " + hexKey + "\n")
	if advert.ID != 7 || len(advert.Secret) != 32 {
		t.Errorf("the derived key for adverts has the ID %d and %d octets, want 7 and 32", advert.ID, len(advert.Secret))
	}
	if advert.Secret == pair.Secret {
		t.Error("the derived key for adverts is the key of the pair")
	}
	pair, advert = read("7 " + hexKey + "\nvrrp 7 " + hexKey + "\n")
	if advert.Secret != pair.Secret {
		t.Error("the key for adverts is not the one in the file")
	}
}
