package serve

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv"
)

// reloader applies a changed configuration to a running node.
type reloader struct {
	host  *kv.Host
	log   *slog.Logger
	level *slog.LevelVar
	// load returns the settings of the file and the flags, complete and valid.
	load func() (config.Config, error)
	// running are the settings in effect.
	running config.Config
	version string
}

// run reloads on each SIGHUP until ctx is done. Nothing waits for it to return, because it may be
// reading from a disk that hangs.
func (r *reloader) run(ctx context.Context, hangups <-chan os.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-hangups:
		}
		if err := r.host.ReopenAuditLog(); err != nil {
			r.log.Error("the audit log was not reopened; the old file stays in use", "err", err)
		}
		if err := r.reload(ctx); err != nil && !errors.Is(err, kv.ErrClosed) {
			r.report(ctx, slog.LevelError, "the configuration was not reloaded; nothing has changed", "err", err)
		}
	}
}

func (r *reloader) reload(ctx context.Context) error {
	file, err := r.load()
	if err != nil {
		return err
	}
	next := r.running.Reloaded(&file)
	level, err := next.Level()
	if err != nil {
		return err
	}
	// The running identity reloads its own files, and a fault in them must not block this reload.
	current, plain := r.host.Options(), next
	plain.Archive.RestoreIfEmpty = false // nor must one in the archive's key file
	opts, err := hostOptionsWith(current.Node.TLS, current.Node.Dir, r.version, &plain, r.log)
	if err != nil {
		return err
	}
	opts.Archive.Storage = current.Archive.Storage // next has the running destination
	if _, err := r.host.Reload(opts); err != nil {
		return err
	}
	r.level.Set(level)
	changed := text.ChangedFields(r.running, next)
	r.running = next
	r.report(ctx, slog.LevelInfo, "the configuration was reloaded", "changed", strings.Join(changed, ","))
	if restart := text.ChangedFields(next, file); len(restart) > 0 {
		r.report(ctx, slog.LevelWarn, "some changed settings need a restart", "settings", strings.Join(restart, ","))
	}
	return nil
}

// report logs the outcome of a reload, at a level that is high enough to be seen.
func (r *reloader) report(ctx context.Context, level slog.Level, message string, args ...any) {
	// Logger.Log would ask the log queue, which may still remember the previous level.
	record := slog.NewRecord(time.Now(), max(level, r.level.Level()), message, 0)
	record.Add(args...)
	_ = r.log.Handler().Handle(ctx, record) // The queue counts lines that it can't write.
}

// requireFile returns load, changed to fail if a file that exists now has been removed. Otherwise a node
// that also has flags would fall back to the default retention.
func requireFile(source config.Source, load func() (config.Config, error)) func() (config.Config, error) {
	_, missing := os.Stat(source.Path())
	return func() (config.Config, error) {
		_, err := os.Stat(source.Path())
		if err != nil && missing == nil {
			return config.Config{}, err
		}
		missing = err
		return load()
	}
}
