package replacements

import (
	"testing"
	"time"
)

func TestAStopRightAfterARestoreLosesNothing(t *testing.T) { playOnce(t, (*run).stopAfterSlowBackup) }

func TestARestoredClusterServesIfItsBackupsFail(t *testing.T) {
	playOnce(t, func(r *run) {
		old := r.bootstrap()
		r.alive.Store(nil)
		r.close(old)
		fresh := r.newSide("new", serviceName, firstSecret, 3)
		fresh[0].side.refusedFiles.Store(new("data/"))
		r.deploy(fresh)
		r.expectService(fresh, startTime+25*time.Second)
	})
}
