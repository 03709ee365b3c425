package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/ledgerkv/ledgerkv/examples/broker/config"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/datadir"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/exposure"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/server"
	"github.com/ledgerkv/ledgerkv/examples/broker/internal/tlsconn"
	"github.com/ledgerkv/ledgerkv/examples/broker/namesrv"
)

func runNameServer(ctx context.Context, listen, tlsFile string, insecure bool) error {
	settings, err := loadTLSFile(tlsFile)
	if err != nil {
		return err
	}
	switch {
	case listen != "":
	case insecure || settings.RequiresCertificates():
		listen = ":9876"
	default:
		listen = "127.0.0.1:9876"
		slog.Warn("the name server listens only on loopback: to serve other machines, " +
			"require certificates with -tls, or pass -insecure")
	}
	if err := exposure.CheckNameServer(listen, settings, insecure); err != nil {
		return err
	}
	settings.Client = config.TLSFiles{} // a name server opens no connections
	endpoint, err := tlsconn.Load(settings)
	if err != nil {
		return err
	}
	s, err := namesrv.OpenWith(listen, endpoint.Accept, slog.Default())
	if err != nil {
		return err
	}
	slog.Info("the name server is open", "address", s.Addr())
	endpoint.Watch(ctx, slog.Default())
	<-ctx.Done()
	s.Close()
	return nil
}

func runBroker(ctx context.Context, file, page, servers string, promoteFirst, insecure bool) error {
	c, err := loadConfig(file)
	if err != nil {
		return err
	}
	if c.NameServers, err = nameServers(servers, c.NameServers, os.Getenv(nameServerVariable)); err != nil {
		return err
	}
	for _, w := range c.Warnings {
		slog.Warn(file + ", " + w)
	}
	if len(c.NameServers) == 0 {
		slog.Warn("this broker has no name server, so clients can't find it and a slave can't find its master: " +
			"set -n, namesrvAddr in the file, or " + nameServerVariable)
	}
	c.Insecure = insecure
	if promoteFirst {
		c, err = server.Place(c, slog.Default()) // A promotion can't be undone, so a refusal must come first.
		if err != nil {
			return err
		}
		if err := datadir.Promote(ctx, c, slog.Default()); err != nil {
			return err
		}
	}
	b, err := server.Open(ctx, c, page, slog.Default())
	if err != nil {
		return err
	}
	slog.Info("the broker is open", "name", c.Name, "address", b.Address(), "dir", c.Dir, "namesrv", c.NameServers)
	<-ctx.Done()
	return b.Close()
}
