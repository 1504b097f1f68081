//go:build !linux

package dui

func clock() instant { return monotonic() }
