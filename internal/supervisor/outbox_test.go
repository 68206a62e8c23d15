package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
)

// drain removes all messages from the outbox, and returns them as "kind:body".
func drain(t *testing.T, o *outbox) []string {
	t.Helper()
	var got []string
	for o.queue.Len() > 0 {
		data, _ := o.take()
		var m Message
		if err := json.Unmarshal(data, &m); err != nil {
			t.Fatalf("the outbox holds %q: %v", data, err)
		}
		got = append(got, m.Kind+":"+string(m.Body))
	}
	return got
}

func TestOutboxKeepsTheNewestOfAKindAndKey(t *testing.T) {
	type put struct {
		kind, key string
		body      int
	}
	tests := []struct {
		name string
		puts []put
		want []string
	}{
		{
			name: "order",
			puts: []put{{"a", "", 1}, {"b", "", 2}, {"c", "", 3}},
			want: []string{"a:1", "b:2", "c:3"},
		},
		{
			name: "replaced and moved to the end",
			puts: []put{{"a", "", 1}, {"b", "", 2}, {"a", "", 3}},
			want: []string{"b:2", "a:3"},
		},
		{
			name: "other key",
			puts: []put{{"a", "x", 1}, {"a", "y", 2}, {"a", "x", 3}},
			want: []string{"a:2", "a:3"},
		},
		{
			name: "kind and key are not run together",
			puts: []put{{"ab", "c", 1}, {"a", "bc", 2}},
			want: []string{"ab:1", "a:2"},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			o := newOutbox()
			for _, p := range test.puts {
				if err := o.put(p.kind, p.key, p.body); err != nil {
					t.Fatal(err)
				}
			}
			if got := drain(t, o); !slices.Equal(got, test.want) {
				t.Errorf("delivered %q, want %q", got, test.want)
			}
			if len(o.waiting) != 0 {
				t.Errorf("%d names are remembered by an empty outbox", len(o.waiting))
			}
		})
	}
}

func TestOutboxKeepsTakenMessage(t *testing.T) {
	o := newOutbox()
	for i := range 2 {
		if err := o.put("a", "", i); err != nil {
			t.Fatal(err)
		}
		want := []string{fmt.Sprintf("a:%d", i)}
		if got := drain(t, o); !slices.Equal(got, want) {
			t.Errorf("delivered %q, want %q", got, want)
		}
	}
}

func TestOutboxIsBoundedByItsNames(t *testing.T) {
	o := newOutbox()
	for i := range 10_000 {
		key := fmt.Sprint(i % 10)
		if err := o.put("verdict", key, i); err != nil {
			t.Fatal(err)
		}
	}
	if n := o.queue.Len(); n != 10 {
		t.Errorf("%d messages wait for a dead peer, want 10", n)
	}
}

func TestOutboxTakeWaits(t *testing.T) {
	o := newOutbox()
	got := make(chan string)
	go func() {
		data, _ := o.take()
		got <- string(data)
	}()
	if err := o.put("a", "", 1); err != nil {
		t.Fatal(err)
	}
	const want = `{"kind":"a","body":1}`
	if data := <-got; data != want {
		t.Errorf("take = %s, want %s", data, want)
	}
}

func TestOutboxClose(t *testing.T) {
	o := newOutbox()
	if err := o.put("a", "", 1); err != nil {
		t.Fatal(err)
	}
	o.close()
	o.close()
	if data, ok := o.take(); ok {
		t.Errorf("take of a closed outbox = %s, want nothing", data)
	}
	if err := o.put("a", "", 2); !errors.Is(err, ErrClosed) {
		t.Errorf("put into a closed outbox = %v, want %v", err, ErrClosed)
	}
}

func TestOutboxRefusesBodyThatCannotBeEncoded(t *testing.T) {
	o := newOutbox()
	if err := o.put("a", "", func() {}); err == nil {
		t.Error("a function was accepted as a body")
	}
	if got := drain(t, o); len(got) != 0 {
		t.Errorf("delivered %q, want nothing", got)
	}
}
