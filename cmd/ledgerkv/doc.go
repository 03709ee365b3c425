// Command ledgerkv is LedgerKV's server and command-line client. It can also run a trial cluster of
// real processes on one machine. "ledgerkv --help" lists the verbs (subcommands), and "ledgerkv
// VERB --help" explains each.
//
// The program is a thin layer: verbs turn their arguments into library calls, and print the results. Each family
// of verbs is a package under internal: data, cluster, backup, access and serve. They share the packages cli,
// config, connect, input, output and units. The tests here run whole command lines, and decode their output into
// the types that the families export.
package main
