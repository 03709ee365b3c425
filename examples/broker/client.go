package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/acl"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/caller"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/tlsconn"
	"github.com/ledgerkv/ledgerkv/examples/broker/message"
)

func runSend(ctx context.Context, servers, tlsFile, topic, text string) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	c, err := commandClient(ctx, servers, tlsFile)
	if err != nil {
		return err
	}
	defer c.Close()
	s, err := c.Send(ctx, topic, []byte(text), "")
	if err == nil {
		fmt.Printf("queue %d, offset %d, id %s\n", s.Queue, s.Offset, printable(s.ID))
	}
	return err
}

func runReceive(ctx context.Context, servers, tlsFile, topic, group string) error {
	c, err := commandClient(ctx, servers, tlsFile)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Consume(ctx, group, topic, func(m message.Message) {
		fmt.Printf("queue %d, offset %d: %s\n", m.Queue, m.Offset, printable(string(m.Body)))
	})
}

// commandClient returns a client of the first name server that accepts a connection. If none does,
// the client keeps trying the last one.
func commandClient(ctx context.Context, flag, tlsFile string) (c *caller.Client, err error) {
	id, err := commandIdentity(tlsFile)
	if err != nil {
		return nil, err
	}
	servers, err := nameServers(flag, nil, os.Getenv(nameServerVariable))
	if err != nil {
		return nil, err
	}
	if len(servers) == 0 {
		return id.New(devNameServer), nil
	}
	for _, server := range servers {
		c = id.New(server)
		attempt, cancel := context.WithTimeout(ctx, 3*time.Second)
		_, err := c.Connect(attempt, server)
		cancel()
		if err == nil {
			break
		}
	}
	return c, nil
}

// The environment variables that hold the account for the commands send and receive.
const accessKeyVariable, secretKeyVariable = "ROCKETMQ_ACCESS_KEY", "ROCKETMQ_SECRET_KEY"

// commandIdentity returns the identity for the commands send and receive. tlsFile may be empty.
func commandIdentity(tlsFile string) (id caller.Identity, err error) {
	key, secret := os.Getenv(accessKeyVariable), os.Getenv(secretKeyVariable)
	if (key == "") != (secret == "") {
		return id, fmt.Errorf("set both %s and %s, or neither", accessKeyVariable, secretKeyVariable)
	}
	if key != "" {
		if err := acl.CheckSignatures(); err != nil {
			return id, err
		}
		id.Credentials = func() *acl.Credentials { return acl.NewCredentials(key, secret) }
	}
	if tlsFile == "" {
		return id, nil
	}
	settings, err := loadTLSFile(tlsFile)
	if err != nil {
		return id, err
	}
	settings.Dial, settings.Server = true, config.TLSFiles{} // a client need not read a server's key
	id.TLS, err = tlsconn.Load(settings)
	return id, err
}

// printable replaces control characters and invalid UTF-8 by Go's escape sequences, so that a
// message can neither control the terminal nor forge a line of output.
func printable(text string) string {
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if unicode.IsGraphic(r) && (r != utf8.RuneError || size > 1) {
			out.WriteString(text[:size])
		} else {
			out.WriteString(strings.Trim(strconv.Quote(text[:size]), `"`))
		}
		text = text[size:]
	}
	return out.String()
}
