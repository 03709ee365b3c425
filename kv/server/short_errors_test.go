package server_test

import (
	"context"
	"fmt"
	stdlog "log"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/ledgerkv/ledgerkv/client"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/kv/access"
	"github.com/ledgerkv/ledgerkv/kv/coord"
	"github.com/ledgerkv/ledgerkv/kv/kvtest"
	"github.com/ledgerkv/ledgerkv/kv/model"
	"github.com/ledgerkv/ledgerkv/kv/stream"
	"github.com/ledgerkv/ledgerkv/kv/table"
	"github.com/ledgerkv/ledgerkv/kv/txn"
)

// maxMessage is the longest error or log line that a long input may cause.
const maxMessage = 2000

// longInputs calls functions with long text, and checks their errors.
type longInputs struct {
	t    *testing.T
	long string
	// given are the arguments for the types that can't be made up.
	given []any
	// next counts down the texts of a call's arguments. The one at 0 is long.
	next int
}

func (l *longInputs) text() string {
	l.next--
	if l.next == -1 {
		return l.long
	}
	return "kv"
}

// argument returns a value of a type, with text in all its strings and byte slices.
func (l *longInputs) argument(ctx context.Context, t reflect.Type, depth int) reflect.Value {
	for _, x := range append(l.given, ctx) {
		if reflect.TypeOf(x).AssignableTo(t) && t != reflect.TypeFor[any]() {
			return reflect.ValueOf(x)
		}
	}
	v := reflect.New(t).Elem()
	switch kind := t.Kind(); {
	case kind == reflect.String:
		v.SetString(l.text())
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		v.SetBytes([]byte(l.text()))
	case kind == reflect.Slice && depth < 3:
		v = reflect.Append(v, l.argument(ctx, t.Elem(), depth+1))
	case kind == reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() && field.Type.Kind() != reflect.Func {
				value.Set(l.argument(ctx, field.Type, depth+1))
			}
		}
	case kind == reflect.Func:
		v = reflect.MakeFunc(t, func([]reflect.Value) (results []reflect.Value) {
			for out := range t.Outs() {
				results = append(results, reflect.Zero(out))
			}
			return results
		})
	case t == reflect.TypeFor[model.OpKind]():
		v.Set(reflect.ValueOf(model.OpPut))
	}
	return v
}

// call calls a function once for each text in its arguments.
func (l *longInputs) call(name string, f reflect.Value) {
	for i := 0; !slices.Contains(notCalled, name); i++ {
		ctx, cancel := context.WithTimeout(l.t.Context(), 200*time.Millisecond)
		l.next = i
		var args []reflect.Value
		for t := range f.Type().Ins() {
			args = append(args, l.argument(ctx, t, 0))
		}
		lacksTx := slices.ContainsFunc(args, func(v reflect.Value) bool {
			return v.Type() == reflect.TypeFor[*txn.Tx]() && v.IsNil()
		})
		if l.next >= 0 || lacksTx {
			cancel()
			return
		}
		l.invoke(name, f, args)
		cancel()
	}
}

func (l *longInputs) invoke(name string, f reflect.Value, args []reflect.Value) {
	call := f.Call
	if f.Type().IsVariadic() {
		call = f.CallSlice
	}
	for _, result := range call(args) {
		if result.Type().CanSeq2() && result.Kind() == reflect.Func {
			for _, second := range result.Seq2() {
				result = second
				break
			}
		}
		if err, failed := result.Interface().(error); failed {
			l.check(name, err)
		}
	}
}

func (l *longInputs) check(name string, err error) {
	assert.Less(l.t, len(fmt.Sprint(err)), maxMessage, "%s: %.300v", name, err)
}

func (l *longInputs) callMethods(receivers ...any) {
	for _, receiver := range receivers {
		for method, f := range reflect.ValueOf(receiver).Methods() {
			l.call(method.Name, f)
		}
	}
}

// notCalled are the methods that take paths or addresses, and the declarations, which panic.
var notCalled = []string{"Backup", "Reload", "HashAt", "MetadataHashAt", "Go", "Migrate",
	"RetireIndex", "RetireMigration", "BeforeMigration"}

func TestNoErrorOrLogLineRepeatsALongInput(t *testing.T) {
	for _, size := range []int{100_000, 4000} { // The second is a valid key.
		synctest.Test(t, func(t *testing.T) {
			log, err := os.Create(filepath.Join(t.TempDir(), "log"))
			require.NoError(t, err)
			defer log.Close()
			defer stdlog.SetOutput(stdlog.Writer()) // SetDefault changes it too.
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(slog.New(slog.NewTextHandler(log, nil))) // for workers and elections
			c := kvtest.NewWith(t, 1, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
				opts.Node.Logger = slog.New(slog.NewTextHandler(log, nil))
			}})
			long := strings.Repeat("k", size) + "/1"
			local, remote := c.Store(c.Leader()), c.Client()
			for _, db := range []model.DB{local, remote} {
				tryLongInputs(t, db, long)
			}
			l := &longInputs{t: t, long: long}
			l.callMethods(c.Host(0), c.Host(0).DB(long), c.Host(0).Log(long), remote.DB(long), remote.Log(long))
			synctest.Wait()
			lines, err := os.ReadFile(log.Name())
			require.NoError(t, err)
			for line := range strings.Lines(string(lines)) {
				assert.Less(t, len(line), maxMessage, "%.300s", line)
			}
		})
	}
}

func tryLongInputs(t *testing.T, db model.DB, long string) {
	ctx := t.Context()
	session, err := coord.NewSession(ctx, db, coord.SessionOptions{})
	require.NoError(t, err)
	defer session.Close(ctx)
	rows := table.New[string, string]("rows")
	jobs := stream.New[string]("jobs")
	byValue := table.UniqueIndex(rows, "value", func(v string) string { return v })
	require.NoError(t, table.Prepare(ctx, db, rows))
	l := &longInputs{t: t, long: long, given: []any{db}}
	l.callMethods(db, session, rows.On(db), coord.NewElection(session, long), jobs)
	for _, f := range []any{
		stream.Cancel, stream.Consume, stream.Consumers, stream.DeadLetters, stream.DeleteConsumer, stream.Discard,
		stream.Jobs, stream.MoveConsumer, stream.Pause, stream.Resend, stream.ResetConsumer, stream.Resume,
		stream.RetryNow, coord.All, coord.Ceiling, coord.Floor, coord.PutNext, coord.Update, coord.WhileLeader,
		access.ParseRule,
	} {
		l.call(runtime.FuncForPC(reflect.ValueOf(f).Pointer()).Name(), reflect.ValueOf(f))
	}
	for _, receiver := range []func(*txn.Tx) any{
		func(tx *txn.Tx) any { return tx },
		func(*txn.Tx) any { return rows },
		func(*txn.Tx) any { return jobs },
		func(*txn.Tx) any { return byValue },
	} {
		for method := range reflect.TypeOf(receiver(nil)).Methods() {
			l.check(method.Name, txn.Update(ctx, db, func(tx *txn.Tx) error {
				l.given = []any{db, tx}
				l.call(method.Name, reflect.ValueOf(receiver(tx)).Method(method.Index))
				return nil
			}))
		}
	}
	_, err = coord.NewMutex(session, long).Lock(ctx)
	l.check("Lock", err)
	_, err = db.Txn(ctx, model.Do(model.Put(b(long), nil), model.Put(b(long), nil)))
	l.check("two puts", err)
}

func TestTheLogDescribesAdministrationInWords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		log, err := os.Create(filepath.Join(dir, "log"))
		require.NoError(t, err)
		defer log.Close()
		c := kvtest.NewWith(t, 3, kvtest.Options{Configure: func(_ int, opts *kv.HostOptions) {
			opts.Node.Logger = slog.New(slog.NewTextHandler(log, nil))
		}})
		c.SetLeader(0)
		remote := c.Client()
		_, err = remote.CreateGroup(t.Context(), model.NewGroup{Name: "orders", KeepHistory: time.Hour})
		require.NoError(t, err)
		priority := []client.MemberChange{{Kind: client.SetPriority, ID: "n1", Priority: 2}}
		require.NoError(t, remote.ChangeMembers(t.Context(), "kv", priority, nil))
		removal := []client.MemberChange{{Kind: client.RemoveMember, ID: "n3", Force: true}}
		require.NoError(t, remote.ChangeCluster(t.Context(), removal))
		synctest.Wait()
		lines, err := os.ReadFile(log.Name())
		require.NoError(t, err)
		for _, what := range []string{
			"store orders, keep_history 1h0m0s", "set the priority of n1, priority 2", "remove n3, forced",
		} {
			require.Contains(t, string(lines), fmt.Sprintf("what=%q", what))
		}
		require.NotRegexp(t, `\{\w+:`, string(lines))
	})
}
