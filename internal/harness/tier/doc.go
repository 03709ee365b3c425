// Package tier selects the size and the seeds of a test.
//
// By default tests are small and use fixed seeds. With the build tag "long", which the nightly checks
// set, they run at full size with fresh seeds. A test that has no small form belongs in a file with
// that build tag.
package tier
