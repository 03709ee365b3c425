package serve

import (
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/internal/node/process"
)

// The states that a node reports to systemd.
const (
	// stateReady means that the node has recovered its directory and serves its ports. It does not
	// mean that a group has a leader: that depends on other machines, and a node that waited for
	// them would stall the boot of its own, or a tool that starts the nodes one after another.
	stateReady    = "READY=1"
	stateStopping = "STOPPING=1"
	stateAlive    = "WATCHDOG=1"
)

// notifyTimeout bounds the wait for a service manager whose socket is full.
const notifyTimeout = 5 * time.Second

// notifySystemd reports a state as sd_notify(3) does. It does nothing unless NOTIFY_SOCKET is set.
// A failure is only logged, because the node works without its service manager.
func notifySystemd(log *slog.Logger, state string) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	conn, err := net.Dial("unixgram", socket) // net reads a leading @ as the abstract namespace
	if err == nil {
		defer conn.Close()
		_ = conn.SetWriteDeadline(time.Now().Add(notifyTimeout)) // fails only on a closed connection
		_, err = io.WriteString(conn, state)
	}
	if err != nil {
		log.Warn("can't notify the service manager at NOTIFY_SOCKET", "state", state, "err", err)
	}
}

// watchdogTimeout returns how long systemd waits for a heartbeat of this process, or 0 if it expects
// none. See sd_watchdog_enabled(3).
func watchdogTimeout(getenv func(string) string) time.Duration {
	if pid := getenv("WATCHDOG_PID"); pid != "" && pid != strconv.Itoa(os.Getpid()) {
		return 0
	}
	micros, err := strconv.ParseUint(getenv("WATCHDOG_USEC"), 10, 53) // more bits would overflow a Duration
	if err != nil {
		return 0
	}
	return time.Duration(micros) * time.Microsecond
}

// startHeartbeat calls beat four times per timeout while none of the loops has stalled. It does nothing
// if timeout is 0. Start it only after stateReady: a heartbeat arms systemd's timer, and recovery has no
// time limit. Once stopping is closed it ignores the loops, so that only TimeoutStopSec limits a shutdown.
//
// Unlike /livez, it ignores a stopped replica. That usually needs an operator, and repeated restarts
// would interrupt the node's other groups.
func startHeartbeat(timeout time.Duration, loops func() []process.LoopState, stopping <-chan struct{},
	beat func()) (stop func()) {
	if timeout == 0 {
		return func() {}
	}
	alive := func() bool {
		select {
		case <-stopping:
			return true
		default:
			return !slices.ContainsFunc(loops(), func(l process.LoopState) bool { return l.Stalled > 0 })
		}
	}
	done := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		ticker := time.NewTicker(timeout / 4)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				if alive() {
					beat()
				}
			}
		}
	})
	return func() {
		close(done)
		running.Wait()
	}
}
