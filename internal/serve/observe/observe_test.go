package observe

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/internal/api/rpc"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/node"
)

var discard = slog.New(slog.DiscardHandler)

// faultyFile accepts room bytes, and then fails like a full disk.
type faultyFile struct {
	mu      sync.Mutex
	text    []byte
	room    int
	synced  int
	syncErr error
	// stall, if not nil, blocks writes until it is closed.
	stall chan struct{}
}

func (f *faultyFile) Write(p []byte) (int, error) {
	if f.stall != nil {
		<-f.stall
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	n := min(len(p), f.room)
	if f.text, f.room = append(f.text, p[:n]...), f.room-n; n < len(p) {
		return n, errors.New("no space left")
	}
	return n, nil
}

func (f *faultyFile) Sync() (err error) {
	f.change(func() { f.synced, err, f.syncErr = len(f.text), f.syncErr, nil })
	return err
}

func (f *faultyFile) Close() error { return nil }
func (f *faultyFile) Torn() bool   { return false }

func (f *faultyFile) change(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

// events checks that the flushed lines are whole and numbered, and counts them by event.
func (f *faultyFile) events(t *testing.T) map[string]int {
	f.mu.Lock()
	defer f.mu.Unlock()
	events, seq := map[string]int{}, 0
	for text := range strings.Lines(string(f.text[:f.synced])) {
		var line struct {
			Seq, Count int
			Event      string
		}
		require.NoError(t, json.Unmarshal([]byte(text), &line))
		seq++
		require.Equal(t, seq, line.Seq)
		events[line.Event] += max(line.Count, 1)
	}
	return events
}

func auditTo(t *testing.T, file auditFile) (*AuditLog, *Observer) {
	a := NewAuditLog("", "n1", discard)
	a.open = func() (auditFile, error) { return file, nil }
	require.NoError(t, a.Start())
	return a, New(Options{Audit: a, Logger: discard, FullKeys: true})
}

func emptyReport() *Report { return new(Report) }

// beginPut returns the function that ends an admitted put with a long key.
func beginPut(t *testing.T, o *Observer) (end func(), err error) {
	c := Call{Verb: rpc.VerbPut}
	c.Begin(t.Context(), o, 0)
	c.Audit()
	return func() {
		c.Effects().Note(1, nil)
		c.Effects().AddPut([]byte(strings.Repeat("k", 8<<10)), 0)
		c.End(rpc.CodeOK, emptyReport)
	}, c.Admit()
}

// putUntilRefused returns the number of puts that were admitted.
func putUntilRefused(t *testing.T, o *Observer) int {
	for n := 0; ; n++ {
		end, err := beginPut(t, o)
		if err != nil {
			require.ErrorIs(t, err, node.ErrBusy)
			return n
		}
		require.Less(t, n, 1000, "the queue is bounded")
		end()
	}
}

func TestAFullDiskRefusesChangesAndLosesNoLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &faultyFile{room: 20_000} // ends within a line
		a, o := auditTo(t, file)
		admitted := putUntilRefused(t, o)
		time.Sleep(time.Minute)
		admitted += putUntilRefused(t, o)
		file.change(func() { file.room = 1 << 30 })
		time.Sleep(2 * syncInterval)
		require.Equal(t, map[string]int{"start": 1, "request": admitted}, file.events(t))

		end, err := beginPut(t, o)
		require.NoError(t, err)
		time.AfterFunc(time.Second, end) // Close waits for it.
		require.NoError(t, a.Close())
		require.Equal(t, map[string]int{"start": 1, "request": admitted + 1, "stop": 1}, file.events(t))
		_, err = beginPut(t, o)
		require.ErrorIs(t, err, node.ErrClosed)
	})
}

func TestAStalledFileBlocksNoRequestAndFailsClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file, began := &faultyFile{room: 1 << 30, stall: make(chan struct{})}, time.Now()
		a, o := auditTo(t, file)
		synctest.Wait()
		require.Positive(t, putUntilRefused(t, o))
		require.Zero(t, time.Since(began))
		require.ErrorContains(t, a.Close(), "could not be written")
		close(file.stall)
		<-a.done
		require.NotContains(t, file.events(t), "stop")
	})
}

func TestOmittedDenialsAndFailedFlushesAreRecorded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &faultyFile{room: 1 << 30, syncErr: errors.New("I/O error")}
		a, o := auditTo(t, file)
		for range maxDenials + 23 {
			c := Call{Verb: rpc.VerbPut}
			c.Begin(t.Context(), o, 0)
			c.Audit()
			c.End(rpc.CodeDenied, emptyReport)
		}
		time.Sleep(3 * syncInterval)
		require.Equal(t, map[string]int{"start": 1, "request": maxDenials, "denials_omitted": 23, "flush_failed": 1},
			file.events(t))
		require.NoError(t, a.Close())
	})
}

func TestCloseReportsAFailedFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failure := errors.New("I/O error")
		a, _ := auditTo(t, &faultyFile{room: 1 << 30, syncErr: failure})
		require.ErrorIs(t, a.Close(), failure)
	})
}

func TestALineThatACrashHasTornIsNotContinued(t *testing.T) {
	path := filepath.Join(t.TempDir(), "audit.log")
	require.NoError(t, os.WriteFile(path, []byte(`{"seq":9,"ti`), 0o600))
	synctest.Test(t, func(t *testing.T) {
		a := NewAuditLog(path, "n1", discard)
		require.NoError(t, a.Start())
		require.NoError(t, a.Close())
	})
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Regexp(t, `^\{"seq":9,"ti\n\{"seq":1,.*"start"\}\n\{"seq":2,.*"stop"\}\n$`, string(text))
}

func TestPhasesOfARepeatedRequestThatWaitedForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Call
		c.Begin(t.Context(), New(Options{Slow: time.Second, Logger: discard}), 5*time.Second)
		for _, p := range []Phase{Rights, Round, Rights, Round, Read} {
			c.Enter(p)
			time.Sleep(time.Second)
		}
		var r Report
		c.End(rpc.CodeOK, func() *Report { return &r })
		var got []string
		for _, p := range r.Phases {
			got = append(got, p.Name+" "+p.End.Sub(p.Start).String())
		}
		require.Equal(t, []string{"memory 5s", "earlier 2s", "rights 1s", "round 1s", "read 1s"}, got)
	})
}

func TestATraceHasAShortAndValidGroup(t *testing.T) {
	var group string
	o := New(Options{Logger: discard, Trace: func(context.Context, string, time.Time) func(*Report) {
		return func(r *Report) { group = r.Group }
	}})
	c := Call{Verb: rpc.VerbGet}
	c.Begin(t.Context(), o, 0)
	c.End(rpc.CodeOK, func() *Report { return &Report{Group: "\xff" + strings.Repeat("g", 4000)} })
	require.Equal(t, `\xff`+strings.Repeat("g", maxShort-1), group)
}

func TestEscapedKeysAreInert(t *testing.T) {
	require.Equal(t, `é"\\x\xff\n\u202e\u009b`, escape("é\"\\x\xff\n\u202e\u009b", maxShort))
}

func TestAFullDiskStillAdmitsTheDeletesThatFreeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := &faultyFile{}
		a, o := auditTo(t, file)
		admitted := putUntilRefused(t, o)
		for _, verb := range []rpc.Verb{rpc.VerbDelete, rpc.VerbCompact, rpc.VerbTrim, rpc.VerbTxn} {
			c := Call{Verb: verb}
			c.Begin(t.Context(), o, 0)
			c.Audit()
			require.NoError(t, c.Admit())
			require.NoError(t, c.CheckTxn(new(model.Do(model.Delete([]byte("k"))))))
			put := model.Nested(model.If().Else(model.Put([]byte("k"), nil)))
			require.ErrorIs(t, c.CheckTxn(new(model.Do(put))), node.ErrBusy)
			c.Effects().Note(1, nil)
			c.Effects().What = "freed"
			c.End(rpc.CodeOK, emptyReport)
			admitted++
		}
		file.change(func() { file.room = 1 << 30 })
		require.NoError(t, a.Close())
		require.Equal(t, admitted, file.events(t)["request"])
	})
}
