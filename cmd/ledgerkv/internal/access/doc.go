// Package access implements the commands for certificates, users, roles, tokens and quotas.
package access
