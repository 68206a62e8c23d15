package safetext

import "testing"

func TestDecodeOnlyFollowsTheByteOrderMark(t *testing.T) {
	tests := map[string]struct{ file, want string }{
		"empty":                       {"", ""},
		"UTF-8":                       {"grün\r\n", "grün\r\n"},
		"UTF-8 with a mark":           {"\ufeffgrün", "grün"},
		"only a mark":                 {"\ufeff", ""},
		"UTF-16, little-endian":       {"\xff\xfea\x00\xfc\x00", "aü"},
		"UTF-16, big-endian":          {"\xfe\xff\x00a\x00\xfc", "aü"},
		"UTF-16 with a byte appended": {"\xff\xfea\x00\n", "a\ufffd"},
		"UTF-16 without a mark":       {"a\x00b\x00", "a\x00b\x00"},
		"Latin-1":                     {"gr\xfcn", "gr\xfcn"},
		"Latin-1 after a mark":        {"\ufeffgr\xfcn", "gr\xfcn"},
		"carriage returns":            {"a\rb\r", "a\rb\r"},
	}
	for name, test := range tests {
		if got := Decode(test.file); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestNewlinesOnlyReplacesLoneCarriageReturns(t *testing.T) {
	const want = "a\nb\r\nc\nd\n"
	if got := Newlines("a\rb\r\nc\nd\r"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
