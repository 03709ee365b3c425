// Command bench measures LedgerKV on this machine: go run ./bench -quick. bench/README.md explains
// how to run it and how to read the results.
package main

import (
	"os"

	"github.com/ledgerkv/ledgerkv/internal/bench/ours"
	"github.com/ledgerkv/ledgerkv/internal/bench/suite"
)

func main() { os.Exit(suite.Main(ours.Systems(), os.Args[1:])) }
