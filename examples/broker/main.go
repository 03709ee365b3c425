// Command broker is a message broker for RocketMQ's official clients, built on LedgerKV. It keeps
// messages in a replicated commit log, and topics and consumer offsets in a replicated store.
// README.md explains how to use it, and how RocketMQ's concepts map to LedgerKV's.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
)

const usage = `usage:
  broker dev                              run a name server and three brokers on loopback
  broker namesrv [-listen HOST:PORT]      run a name server, by default on port 9876
  broker -c FILE [-page 127.0.0.1:8080]   run a broker from a RocketMQ configuration file, with a status page
  broker promote -c FILE                  promote a slave whose master is lost, and run it
  broker send TOPIC TEXT                  send a message
  broker receive TOPIC [GROUP]            print messages as they arrive

The last four take -n 'HOST:PORT;...' (or -namesrv) before their arguments. The name servers come from
that flag, or else from namesrvAddr in the file, or else from $NAMESRV_ADDR. send and receive default
to 127.0.0.1:9876.

namesrv, send and receive take -tls FILE, a file of RocketMQ's tls.* settings. send and receive sign
their requests with $ROCKETMQ_ACCESS_KEY and $ROCKETMQ_SECRET_KEY.

Off loopback, a broker's client port needs accounts or required certificates. Replication and the name
server need required certificates. -insecure, or LEDGERKV_INSECURE=true, opens them to anyone instead.
`

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(400) // the heap is small, and nearly all allocations for a message are short-lived
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := run(ctx, os.Args[1:])
	if errors.Is(err, errUsage) {
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	if err != nil && ctx.Err() == nil {
		for line := range strings.SplitSeq("broker: "+err.Error(), "\n") { // it may quote a remote answer
			fmt.Fprintln(os.Stderr, printable(line))
		}
		os.Exit(1)
	}
}

var errUsage = errors.New("invalid command line")

func run(ctx context.Context, args []string) error {
	command := ""
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		command, args = args[0], args[1:]
	}
	var file, page, listen, servers, tlsFile string
	flags := flag.NewFlagSet("broker", flag.ContinueOnError)
	flags.Usage = func() {}
	insecure, err := strconv.ParseBool(cmp.Or(os.Getenv(insecureVariable), "false"))
	if err != nil {
		return fmt.Errorf("%s: expected true or false, found %q", insecureVariable, os.Getenv(insecureVariable))
	}
	flags.BoolVar(&insecure, "insecure", insecure, "")
	switch command {
	case "namesrv":
		flags.StringVar(&listen, "listen", "", "")
	case "", "promote":
		flags.StringVar(&file, "c", "", "")
		flags.StringVar(&page, "page", "", "")
		fallthrough
	case "send", "receive":
		for _, name := range []string{"n", "namesrv", "namesrvAddr"} {
			flags.StringVar(&servers, name, "", "")
		}
	}
	if command == "namesrv" || command == "send" || command == "receive" {
		flags.StringVar(&tlsFile, "tls", "", "")
	}
	ignoreOtherFlags(flags)
	if flags.Parse(args) != nil {
		return errUsage
	}
	args = flags.Args()
	switch {
	case file != "" && len(args) == 0:
		return runBroker(ctx, file, page, servers, command == "promote", insecure)
	case command == "namesrv" && len(args) == 0:
		return runNameServer(ctx, listen, tlsFile, insecure)
	case command == "dev" && len(args) == 0:
		return runDev(ctx, os.Stdout)
	case command == "send" && len(args) == 2:
		return runSend(ctx, servers, tlsFile, args[0], args[1])
	case command == "receive" && (len(args) == 1 || len(args) == 2):
		return runReceive(ctx, servers, tlsFile, args[0], append(args, "example")[1])
	}
	return errUsage
}

// ignoreOtherFlags accepts, with a warning, the flags that scripts may pass to every command.
func ignoreOtherFlags(flags *flag.FlagSet) {
	for _, name := range []string{"c", "page", "listen", "namesrv"} {
		if flags.Lookup(name) == nil {
			flags.Func(name, "", func(string) error {
				fmt.Fprintf(flags.Output(), "broker: warning: this command ignores -%s\n", name)
				return nil
			})
		}
	}
}

// nameServers returns the name servers in RocketMQ's order of precedence: those of the flag, of the
// file, or of the environment variable.
func nameServers(flag string, file []string, environment string) ([]string, error) {
	source, list := "-n", flag
	if flag == "" {
		if len(file) > 0 {
			return file, nil
		}
		source, list = nameServerVariable, environment
	}
	servers, err := config.ParseNameServers(list)
	if err != nil {
		return nil, fmt.Errorf("%s %q: %w", source, list, err)
	}
	return servers, nil
}

const (
	nameServerVariable = "NAMESRV_ADDR"
	insecureVariable   = "LEDGERKV_INSECURE"
)

// loadTLSFile reads the file of the flag -tls, or returns the defaults if the path is empty.
func loadTLSFile(path string) (config.TLS, error) {
	if path == "" {
		return config.TLS{}, nil
	}
	settings, warnings, err := config.LoadTLS(path)
	for _, w := range warnings {
		slog.Warn(w)
	}
	return settings, err
}
