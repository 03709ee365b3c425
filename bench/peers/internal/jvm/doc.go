// Package jvm prepares the peers that are written in Java: it downloads their jars with Maven and
// compiles their launchers.
package jvm
