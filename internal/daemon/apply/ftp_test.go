package apply

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
)

func TestMissingFTPHelperIsReportedButFailsNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := applytest.NewHost()
		host.NoModules = map[string]bool{config.FTPModule: true}
		a := applierOf(t, host)
		defer startApplier(t, a)()
		w := workWithServices(1)
		for _, w.FTP = range []bool{false, true, false} {
			w.Generation++
			a.Set(w)
			synctest.Sleep(time.Second)
			if out := a.Outcome(); (out.FTPErr != nil) != w.FTP || out.Err() != nil {
				t.Errorf("with FTP: %v, the errors are %v and %v", w.FTP, out.FTPErr, out.Err())
			}
		}
	})
}
