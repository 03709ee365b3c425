package data

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/cli"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/connect"
	"github.com/ledgerkv/ledgerkv/cmd/ledgerkv/internal/output"
	"github.com/ledgerkv/ledgerkv/internal/api/session"
	"github.com/ledgerkv/ledgerkv/internal/base/text"
	"github.com/ledgerkv/ledgerkv/kv/coord"
)

// tokenVariable is the environment variable that passes the lock's token to the command.
const tokenVariable = "LEDGERKV_LOCK_TOKEN"

func lockVerb() cli.Verb {
	return cli.Verb{
		Name: "lock", Args: "NAME [COMMAND...]", Min: 1, Max: -1, Closes: true,
		Short: "hold a lock while a command runs, or until interrupted",
		Long: `Waits for the lock NAME, prints its fencing token, and runs COMMAND with the token in
$` + tokenVariable + `. --timeout does not limit the wait for other clients to release the lock.

When COMMAND exits, ledgerkv releases the lock. Without COMMAND, ledgerkv holds the lock until you
interrupt the process or the lock is lost.

The lock is attached to a lease that ledgerkv renews. A lock that ledgerkv fails to release is freed
when the lease expires. If the lease ends or the lock's key is deleted, ledgerkv kills COMMAND at
once. It does the same if it can't confirm the lock within the lease's time to live (--ttl).

If ledgerkv is interrupted, COMMAND gets SIGTERM and up to five seconds to exit; on Windows, COMMAND
is killed at once. If ledgerkv crashes, or is ended by SIGKILL or a second interrupt, COMMAND can
still be running when the next waiter gets the lock.

The fencing token is a number that increases with each new holder of the lock. Tokens are revisions
of the store, so they can go backwards if you restore a backup without raising the store's revision
(see "restore"). The resource that the lock protects should reject a token lower than the highest it
has seen.`,
		Examples: [][2]string{
			{"@ lock jobs/billing", "hold the lock until Ctrl-C"},
			{"@ lock jobs/billing -- ./bill.sh --all", "run bill.sh while holding the lock"},
		},
		Exits: map[int]string{
			cli.ExitFailed: "the lock was not acquired or was found to be lost, or COMMAND failed or was stopped",
		},
		Define: func(flags *flag.FlagSet) func(context.Context, *cli.Call) error {
			var conn connect.Flags
			conn.Define(flags, "kv")
			ttl := flags.Duration("ttl", 10*time.Second, "time to live of the lock's lease")
			return func(ctx context.Context, call *cli.Call) error {
				// It would be a different lock from the one that others take.
				if err := text.Hidden(call.Args[0]); err != nil {
					return cli.Misuse("NAME: %w", err)
				}
				if err := session.ValidateTTL(*ttl); err != nil {
					return err
				}
				c, limited, cancel, err := conn.Open(ctx)
				if err != nil {
					return err
				}
				defer cancel()
				defer c.Close()
				session, err := coord.NewSession(limited, c, coord.SessionOptions{TTL: *ttl})
				if err != nil {
					return conn.Explain(err)
				}
				defer endSession(session)
				return holdLock(ctx, call, session)
			}
		},
	}
}

// endSession releases the lock. If that fails, the lock is released when the TTL has passed.
func endSession(s *coord.Session) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = s.Close(ctx)
}

// holdLock waits for the lock and holds it for the command, or until ctx is done.
func holdLock(ctx context.Context, call *cli.Call, session *coord.Session) error {
	mutex := coord.NewMutex(session, call.Args[0])
	token, err := mutex.Lock(ctx)
	if err != nil {
		return fmt.Errorf("waiting for the lock %s: %w", briefKey(call.Args[0]), err)
	}
	if _, err := fmt.Fprintf(call.Out, "token %d\n", token); err != nil {
		return err
	}
	held, lose := context.WithCancel(ctx)
	defer lose()
	// The lock is still watched after an interrupt, while the command shuts down.
	watching, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop(nil)
	watcher.Go(func() {
		stop(mutex.AwaitLoss(watching))
		lose()
	})
	// Err ends a session that has expired while the machine was suspended.
	defer context.AfterFunc(held, func() { _ = session.Err() })()
	if len(call.Args) == 1 {
		<-held.Done()
	} else {
		err = runLocked(held, call, token, watching.Done())
	}
	if lost := cmp.Or(session.Err(), context.Cause(watching)); lost != nil && !cli.Interrupted(ctx) {
		return fmt.Errorf("the lock %s was lost: %w", briefKey(call.Args[0]), lost)
	}
	return err
}

// commandWait is how long a command may take to exit after it is told to terminate.
const commandWait = 5 * time.Second

// runLocked runs the command until held is done, and returns when it has ended.
func runLocked(held context.Context, call *cli.Call, token coord.Token, lost <-chan struct{}) error {
	command := exec.CommandContext(held, call.Args[1], call.Args[2:]...)
	// Pass the streams on unwrapped, so that the command sees a terminal, and so that Wait does not
	// block on processes that the command leaves running.
	command.Stdin, command.Stdout, command.Stderr = call.In, output.Unescaped(call.Out), output.Unescaped(call.Err)
	command.Env = append(os.Environ(), fmt.Sprintf("%s=%d", tokenVariable, token))
	group := groupOf(command)
	command.WaitDelay = commandWait
	exited := make(chan struct{})
	var killer sync.WaitGroup
	command.Cancel = func() error {
		select {
		case <-lost:
			return group.kill()
		default:
		}
		killer.Go(func() { // The lock can still be lost while the command shuts down.
			select {
			case <-lost:
				_ = group.kill()
			case <-exited:
			}
		})
		return group.terminate()
	}
	err := command.Run()
	close(exited)
	killer.Wait()
	switch {
	case held.Err() != nil && command.Process != nil:
		_ = group.kill() // any processes that the command left running
		return fmt.Errorf("%s was ended: %w", call.Args[1], context.Cause(held))
	case err != nil:
		return fmt.Errorf("%s: %w", call.Args[1], err)
	}
	return nil
}
