package healthcheck

import (
	"bytes"
	"io"
	"slices"
	"testing"
)

// canned is a connection with a fixed response, which ignores requests.
type canned struct{ io.Reader }

func (canned) Write(b []byte) (int, error) { return len(b), nil }

// FuzzReplies passes the input to every parser of TCP responses.
func FuzzReplies(f *testing.F) {
	seeds := []string{
		"220-a\r\n220 b\r\n250-c\r\n250 STARTTLS\r\n221 d\r\n",
		"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nA: b\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
		"+PONG\r\n", "-LOADING\r\n",
		"\x0a\x00\x00\x00\x0a5.5\x00abcdef\x07\x00\x00\x02\x00\x00\x00\x02\x00\x00",
		"\x09\x00\x00\x00\xff\x10\x04#08004x",
		"R\x00\x00\x00\x08\x00\x00\x00\x00",
		"E\x00\x00\x00\x0eSFATAL\x00C57P03\x00\x00",
	}
	for _, seed := range seeds {
		f.Add([]byte(seed))
	}
	conditions := HTTPExpect{Body: "ok", Headers: map[string]string{"A": "b"}}
	web, err := HTTP{Expect: conditions}.probe("http")
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		newConn := func() canned { return canned{bytes.NewReader(said)} }
		smtp := newDialogue(newConn(), "a")
		mysql := &mysqlLogin{conn: newConn()}
		results := []Result{
			SMTP{}.greet(smtp),
			pingRedis(newConn()),
			mysql.run(),
			PostgreSQL{}.start(newConn()),
			web.exchange(t.Context(), newConn(), target("a")),
		}
		passed := slices.IndexFunc(results, func(r Result) bool { return r.Outcome == Pass })
		if passed >= 0 && len(said) < 5 {
			t.Errorf("checker %d passes on %q", passed, said)
		}
		for i, r := range results {
			unclassified := r.Reason == ReasonError || r.Outcome == Inconclusive
			if unclassified || len(r.Detail) > 400 {
				t.Errorf("checker %d: result = %+v", i, r)
			}
		}
	})
}
