package postgres

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/ledgerkv/ledgerkv/internal/bench/load"
	"github.com/ledgerkv/ledgerkv/internal/harness/testproc"
)

// The settings that differ from the defaults.
const (
	sharedBuffers = "shared_buffers=256MB"
	quorum        = "synchronous_standby_names=ANY 1 (*)"
)

const (
	host         = "127.0.0.1"
	role         = "bench"
	standbys     = 2
	pollInterval = 20 * time.Millisecond
)

// cluster is a primary and its standbys.
type cluster struct {
	programs, dir string
	// password keeps out the machine's other users, because a superuser can run programs.
	password   string
	attributes *syscall.SysProcAttr
	ports      *testproc.Reservation
	servers    []*server   // the primary first
	callers    []*pgx.Conn // to the primary
	pids       []int
}

// server is a running postmaster.
type server struct {
	process *os.Process
	exited  chan struct{}
	admin   *pgx.Conn
}

// start blocks until both standbys can acknowledge commits.
func (c *cluster) start(ctx context.Context) (err error) {
	if c.ports, err = testproc.Reserve(1 + standbys); err != nil {
		return err
	}
	c.password = rand.Text()
	passwordFile := filepath.Join(c.dir, "password")
	if err := os.WriteFile(passwordFile, []byte(c.password), 0o600); err != nil {
		return err
	}
	if c.attributes, err = processAttributes(c.dir, passwordFile); err != nil {
		return err
	}
	err = c.run(ctx, "initdb", "-D", "primary", "-U", role, "--auth=scram-sha-256", "--pwfile=password", "--no-sync")
	if err != nil {
		return fmt.Errorf("%w (as root, choose a -dir that the user postgres can reach)", err)
	}
	if err := c.serve(ctx, "primary"); err != nil {
		return err
	}
	for i := range standbys {
		name := fmt.Sprint("standby", i+1)
		err := c.run(ctx, "pg_basebackup", "-D", name, "-U", role, "-h", host, "-p", strconv.Itoa(c.ports.First),
			"--write-recovery-conf", "--checkpoint=fast", "--create-slot", "--slot="+name)
		if err != nil {
			return err
		}
		if err := c.serve(ctx, name); err != nil {
			return err
		}
	}
	for {
		const query = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum' AND state = 'streaming'"
		var ready int
		if err := c.primary().QueryRow(ctx, query).Scan(&ready); err != nil {
			return fmt.Errorf("postgres: waiting for the standbys: %w", err)
		}
		if ready == standbys {
			return nil
		}
		time.Sleep(pollInterval)
	}
}

func (c *cluster) primary() *pgx.Conn { return c.servers[0].admin }

// command returns a command for one of PostgreSQL's programs. It inherits no settings from the environment.
func (c *cluster) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(c.programs, program), args...)
	cmd.Dir = c.dir
	cmd.Env = []string{"PATH=/usr/bin:/bin", "PGPASSWORD=" + c.password}
	cmd.SysProcAttr = c.attributes
	// After an interrupt, the harness removes the directory once nothing holds this process's standard error open.
	cmd.ExtraFiles = []*os.File{os.Stderr}
	return cmd
}

func (c *cluster) run(ctx context.Context, program string, args ...string) error {
	if output, err := c.command(ctx, program, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("postgres: %s: %w: %s", program, err, output)
	}
	return nil
}

// serve starts the next server on a data directory, and blocks until it accepts connections.
func (c *cluster) serve(ctx context.Context, name string) error {
	log, err := os.Create(filepath.Join(c.dir, name+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	port := c.ports.First + len(c.servers)
	cmd := c.command(context.WithoutCancel(ctx), "postgres", "-D", name, "-h", host, "-p", strconv.Itoa(port),
		"-c", "unix_socket_directories=", "-c", sharedBuffers, "-c", quorum)
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		return err
	}
	s := &server{process: cmd.Process, exited: make(chan struct{})}
	c.servers = append(c.servers, s)
	go func() {
		_ = cmd.Wait() // The log has the reason.
		close(s.exited)
	}()
	for {
		if s.admin, err = c.connect(ctx, port); err == nil {
			return nil
		}
		select {
		case <-time.After(pollInterval):
			continue
		case <-s.exited:
		case <-ctx.Done():
		}
		output, readErr := os.ReadFile(log.Name())
		return errors.Join(fmt.Errorf("postgres: %s did not start: %w: %s", name, err, output), readErr)
	}
}

func (c *cluster) connect(ctx context.Context, port int) (*pgx.Conn, error) {
	const format = "host=%s port=%d user=%s password=%s dbname=postgres sslmode=disable"
	config, err := pgx.ParseConfig(fmt.Sprintf(format, host, port, role, c.password))
	if err != nil {
		return nil, err
	}
	clear(config.RuntimeParams) // PGOPTIONS could turn off synchronous commits.
	return pgx.ConnectConfig(ctx, config)
}

// findProcesses updates the result of PIDs. It omits short-lived workers, whose exit would make the usage unknown.
func (c *cluster) findProcesses(ctx context.Context) error {
	const query = "SELECT array_agg(pid) FROM pg_stat_activity WHERE backend_type NOT LIKE '% worker'"
	c.pids = nil
	for _, s := range c.servers {
		var children []int
		if err := s.admin.QueryRow(ctx, query).Scan(&children); err != nil {
			return err
		}
		c.pids = slices.Concat(c.pids, []int{s.process.Pid}, children)
	}
	return nil
}

// PIDs implements load.Processes.
func (c *cluster) PIDs() []int { return c.pids }

// Do implements load.Cluster.
func (c *cluster) Do(context.Context, *load.Op) (load.Done, error) {
	return load.Done{}, load.ErrUnsupported
}

// Close stops the servers without a checkpoint, and waits for them.
func (c *cluster) Close() (err error) {
	for _, conn := range c.callers {
		err = errors.Join(err, conn.Close(context.Background()))
	}
	for _, s := range slices.Backward(c.servers) {
		if s.admin != nil {
			err = errors.Join(err, s.admin.Close(context.Background()))
		}
		err = errors.Join(err, s.process.Signal(syscall.SIGQUIT))
		<-s.exited
	}
	if c.ports != nil {
		c.ports.Release()
	}
	return err
}
