package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/config"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/tracing"
	"github.com/ledgerkv/ledgerkv/internal/base/logging"
	"github.com/ledgerkv/ledgerkv/internal/base/memlimit"
	"github.com/ledgerkv/ledgerkv/internal/node/bridge"
	"github.com/ledgerkv/ledgerkv/internal/node/process"
	"github.com/ledgerkv/ledgerkv/kv"
	"github.com/ledgerkv/ledgerkv/node"
)

// ignoreBrokenPipe makes writes to a closed pipe fail. By default they would kill the process
// before it has shut down cleanly.
func ignoreBrokenPipe() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// interruptWait is how long an interrupted start may take to end.
const interruptWait = 3 * time.Second

// serve runs a node until ctx is done. If the node fails, serve cancels ctx itself, so that writes
// stop waiting for a reader of its output.
func serve(ctx context.Context, end context.CancelCauseFunc, dir, version string, c *config.Config,
	load func() (config.Config, error), call *cli.Call) (err error) {
	ignoreBrokenPipe()
	initial, err := c.Level()
	if err != nil {
		return err
	}
	level := new(slog.LevelVar)
	level.Set(initial)
	log, flushLog := logging.Queued(slog.New(newLogHandler(call.Err, c, level)).With("node", c.ID))
	defer flushLog()
	defer func() { err = logFailure(log, c, err) }()
	setProcessLog(log)
	opts, err := hostOptions(dir, version, c, log)
	if err != nil {
		return err
	}
	if err := checkCertificate(opts.Node.TLS, c); err != nil {
		log.Warn("peers or clients will refuse the node's certificate", "err", err)
	}
	tracer, stopTracing := tracing.Start(tracing.Node{ID: c.ID, Cluster: c.Cluster, Version: version}, log)
	defer stopTracing()
	opts.Observe.Tracer = tracer
	warnEphemeral(c, log)
	stopFollowing := limitHeap(&opts, memlimit.Cgroup, log)
	defer stopFollowing()
	h, err := kv.NewHost(opts)
	if err != nil {
		return withAdvice(err)
	}
	go (&reloader{host: h, log: log, level: level, load: load, running: *c, version: version}).run(ctx, call.Hangups)
	opened := make(chan error, 1)
	go func() { opened <- h.Open(ctx) }()
	select {
	case err = <-opened:
	case <-ctx.Done():
		log.Info("stopping before everything is open")
		select {
		case err = <-opened:
		case <-time.After(interruptWait):
			log.Warn("the disk does not respond; the process exits anyway, which loses no data",
				"after", interruptWait)
			return nil
		}
	}
	if ctx.Err() != nil && errors.Is(err, node.ErrClosed) {
		return h.Stop()
	}
	if err != nil {
		return withAdvice(err)
	}
	notifySystemd(log, stateReady)
	loops := func() []process.LoopState { return bridge.Node(h.Node()).LoopStates() } // The host may replace its node.
	stopHeartbeat := startHeartbeat(watchdogTimeout(os.Getenv), loops, ctx.Done(),
		func() { notifySystemd(log, stateAlive) })
	defer stopHeartbeat()
	h.Go("print the node's addresses", func(context.Context) error { return announce(call.Out, h, c) })
	select {
	case <-ctx.Done():
		log.Info("stopping")
	case err = <-h.Failed():
		end(err)
	}
	notifySystemd(log, stateStopping)
	if context.Cause(ctx) == errStdinClosed {
		return h.Stop()
	}
	return errors.Join(err, h.Close())
}

// withAdvice adds to a startup error the flag or key that fixes it.
func withAdvice(err error) error {
	port, ok := errors.AsType[*kv.ListenError](err)
	switch {
	case ok && errors.Is(err, syscall.EADDRINUSE):
		return fmt.Errorf("the port of %s is in use: stop the process that has it, or choose another address "+
			"with --%s or in %s: %w", port.Address, port.Name, config.FileName, port.Err)
	case ok:
		return fmt.Errorf("listening on %s (--%s): %w", port.Address, port.Name, port.Err)
	case errors.Is(err, kv.ErrGroupOmitted):
		return fmt.Errorf("%w\nList the groups in %s, or with --groups, which replaces them all", err, config.FileName)
	}
	return err
}

// announce prints that the node has opened. It blocks if nothing reads out.
func announce(out io.Writer, h *kv.Host, c *config.Config) error {
	absolute, err := filepath.Abs(h.Options().Node.Dir)
	if err != nil {
		return err
	}
	waits := c.Join && len(c.Seeds) == 0 && !c.Rejoin && !isMember(h)
	if c.LogsJSON() {
		log := slog.New(newLogHandler(out, c, nil)).With("node", c.ID)
		log.Info("started", "pid", os.Getpid(), "client", c.Client, "peer", c.Peer, "admin", c.Admin,
			"etcd", c.Etcd, "dir", absolute)
		if waits {
			log.Info("the node is in no group yet; add it, with --endpoints of the cluster", "command", joinCommand(c))
		}
		return nil
	}
	etcd := ""
	if c.Etcd != "" {
		etcd = " etcd=" + c.Etcd
	}
	_, err = fmt.Fprintf(out, "%s pid=%d client=%s peer=%s admin=%s%s dir=%s\n",
		c.ID, os.Getpid(), c.Client, c.Peer, c.Admin, etcd, absolute)
	if err == nil && waits {
		_, err = fmt.Fprintf(out, "%s is in no group yet; add it, with --endpoints of the cluster: %s\n",
			c.ID, joinCommand(c))
	}
	return err
}

// joinCommand returns the command that adds this node to a cluster.
func joinCommand(c *config.Config) string {
	address := c.Peer
	if host, port, err := net.SplitHostPort(address); err == nil {
		if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
			address = net.JoinHostPort("HOST", port)
		}
	}
	return fmt.Sprintf("%s member add %s", output.ProgramName(), output.ShellQuoted(c.ID+"="+address))
}

func isMember(h *kv.Host) bool {
	return slices.ContainsFunc(h.Node().Groups(), func(g *node.Group) bool {
		_, in := bridge.Group(g).Self()
		return in
	})
}
