// Package rest is a stub of client-go's rest package. It never connects to a cluster.
package rest

import "errors"

type Config struct{}

var ErrNoCluster = errors.New("the chart checks run without a cluster")
