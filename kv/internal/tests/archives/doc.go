// Package archives tests continuous backups, restores and recoveries. It has tests only.
package archives
