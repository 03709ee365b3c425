// Package testproc builds programs, starts processes and reserves ports for tests.
//
// [Start], [Ports] and [Address] clean up when their test ends. Code that has no test uses [Launch]
// and [Reserve]. [Program.Build] runs the compiler, so tests of the default tier run their own
// test binary as the program, unless they need several programs.
package testproc
