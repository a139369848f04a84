//go:build !postrider_slim

package app

import "github.com/KimMachineGun/automemlimit/memlimit"

// containerLimit returns the container's memory limit in bytes.
func (Options) containerLimit() (uint64, error) { return memlimit.FromCgroup() }
