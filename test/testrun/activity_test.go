package main

import (
	"bytes"
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlySilenceIsBroken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		r := newRunner(&out)
		time.AfterFunc(20*time.Second, func() {
			r.activity.ended.Add(7)
			r.printf("PASS\n")
		})
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		r.breakSilence(ctx)
		const want = `PASS
      still working after 50s; 7 tests and subtests have ended
      still working after 1m20s; 7 tests and subtests have ended
`
		if out.String() != want {
			t.Errorf("the output is\n%swant\n%s", &out, want)
		}
	})
}
