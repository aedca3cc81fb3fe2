// Steps writes with the recipe for go-redis; ../README.md describes the protocol.
package main

import (
	"bufio"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync/atomic"
	"time"

	"gopkg.in/redis.v5"
)

const pause = 250 * time.Millisecond

// recipeClient is set by a second file, which the test generates from the manual.
var recipeClient redis.Cmdable

// writeUntilStopped adds numbers to a set until stdin ends, and returns the acknowledged numbers.
func writeUntilStopped(key string) map[string]bool {
	var stopped atomic.Bool
	go func() {
		bufio.NewScanner(os.Stdin).Scan()
		stopped.Store(true)
	}()
	acknowledged := map[string]bool{}
	for number := 0; !stopped.Load(); number++ {
		if err := recipeClient.SAdd(key, number).Err(); err != nil {
			log.Print(err)
		} else {
			acknowledged[strconv.Itoa(number)] = true
			fmt.Println("progress", len(acknowledged))
		}
		time.Sleep(pause)
	}
	return acknowledged
}

func main() {
	key := os.Args[1]
	missing := writeUntilStopped(key)
	count := len(missing)
	stored, err := recipeClient.SMembers(key).Result()
	for _, number := range stored {
		delete(missing, number)
	}
	if err != nil || len(missing) > 0 {
		log.Fatalf("missing writes: %v, error: %v", missing, err)
	}
	fmt.Println("verified", count, "writes")
}
