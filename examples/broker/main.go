// Command broker is a message broker for RocketMQ's official clients, on LedgerKV: messages are in
// a replicated commit log, topics and consumer offsets in a store beside it. README.md says how to
// use it, and what maps to what.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerkv/ledgerkv/examples/broker/message"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
)

const usage = `usage:
  broker dev                          a name server and three brokers on this machine, to try things with
  broker namesrv [-listen :9876]      a name server
  broker -c FILE [-page 127.0.0.1:8080]   a broker, from a configuration file of RocketMQ, with a page of the cluster
  broker promote -c FILE              makes a master of a slave whose master is lost, and runs it
  broker send TOPIC TEXT              sends a message         [-namesrv 127.0.0.1:9876]
  broker receive TOPIC [GROUP]        prints messages as they come         [-namesrv …]
`

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // the heap is small, and nearly all that a message needs is garbage
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Args[1:])
	if errors.Is(err, errUsage) {
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	if err != nil && ctx.Err() == nil {
		fmt.Fprintln(os.Stderr, "broker:", err)
		os.Exit(1)
	}
}

var errUsage = errors.New("the command line makes no sense")

func run(ctx context.Context, args []string) error {
	command := ""
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		command, args = args[0], args[1:]
	}
	flags := flag.NewFlagSet("broker", flag.ContinueOnError)
	flags.Usage = func() {}
	file, page := flags.String("c", "", ""), flags.String("page", "", "")
	listen := flags.String("listen", ":9876", "")
	names := flags.String("namesrv", "127.0.0.1:9876", "")
	if flags.Parse(args) != nil {
		return errUsage
	}
	args = flags.Args()
	switch {
	case command == "" && *file != "" && len(args) == 0:
		return runBroker(ctx, *file, *page)
	case command == "promote" && *file != "" && len(args) == 0:
		return runPromoted(ctx, *file, *page)
	case command == "namesrv" && len(args) == 0:
		return runNameServer(ctx, *listen)
	case command == "dev" && len(args) == 0:
		return runDev(ctx, os.Stdout)
	case command == "send" && len(args) == 2:
		return runSend(ctx, *names, args[0], args[1])
	case command == "receive" && (len(args) == 1 || len(args) == 2):
		return runReceive(ctx, *names, args[0], append(args, "example")[1])
	}
	return errUsage
}

func runNameServer(ctx context.Context, listen string) error {
	s, err := namesrv.Open(listen, slog.Default())
	if err != nil {
		return err
	}
	slog.Info("the name server is open", "address", s.Addr())
	<-ctx.Done()
	s.Close()
	return nil
}

func runBroker(ctx context.Context, file, page string) error {
	c, err := loadConfig(file)
	if err != nil {
		return err
	}
	for _, w := range c.Warnings {
		slog.Warn(file + ", " + w)
	}
	b, err := openWithPage(c, page, slog.Default())
	if err != nil {
		return err
	}
	slog.Info("the broker is open", "name", c.Name, "address", b.address, "dir", c.Dir)
	<-ctx.Done()
	return b.Close()
}

func runPromoted(ctx context.Context, file, page string) error {
	c, err := loadConfig(file)
	if err != nil {
		return err
	}
	if err := promote(ctx, c, slog.Default()); err != nil {
		return err
	}
	return runBroker(ctx, file, page)
}

func runSend(ctx context.Context, names, topic, text string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	c := newClient(names)
	defer c.close()
	s, err := c.send(ctx, topic, []byte(text), "")
	if err == nil {
		fmt.Printf("queue %d, offset %d, id %s\n", s.Queue, s.Offset, s.ID)
	}
	return err
}

func runReceive(ctx context.Context, names, topic, group string) error {
	c := newClient(names)
	defer c.close()
	return c.consume(ctx, group, topic, func(m message.Message) {
		fmt.Printf("queue %d, offset %d: %s\n", m.Queue, m.Offset, m.Body)
	})
}
