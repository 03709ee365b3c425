// Package takeover resumes the stores of a restored cluster after a backup by hand has taken its archive over
// (docs/internals/adr/0012). Continuous backups do that in internal/host/archiver.
package takeover
