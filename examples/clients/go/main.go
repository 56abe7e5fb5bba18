// Runs a sale through a client that oapi-codegen has built.
//
// Arguments: the service's URL, and the URL on which to receive its webhook. The service's own variables
// FLASHLOCK_OPERATOR_TOKEN and FLASHLOCK_WEBHOOK_SECRET hold the secrets.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"sale/api"

	"github.com/google/uuid"
	webhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	// By default, Go opens a connection for each waiting buyer and keeps only two, which slows the first second of a sale.
	pool := http.DefaultTransport.(*http.Transport).Clone()
	pool.MaxConnsPerHost = 256
	pool.MaxIdleConnsPerHost = pool.MaxConnsPerHost
	pool.MaxIdleConns = pool.MaxConnsPerHost
	// The service responds to a purchase within 10 s. For a shorter timeout, lower its --queue-wait-ms.
	transport := api.WithHTTPClient(&http.Client{Transport: pool, Timeout: 12 * time.Second})
	client := must(api.NewClientWithResponses(os.Args[1], transport, api.WithRequestEditorFn(authorize)))
	events := receiveEvents(must(url.Parse(os.Args[2])).Host)

	order := buy(ctx, client, create(ctx, client, "db-conditional-update", "sync"), "ann")
	fmt.Println("bought:", order.Status)

	payment := api.PaymentRequest{UserId: &order.UserId, Provider: "bank", ProviderTxn: order.Id}
	paid := must(client.PayOrderWithResponse(ctx, order.Id, payment))
	fmt.Println("paid:", result(paid.JSON200, paid.Body).Outcome)
	refunded := must(client.RefundOrderWithResponse(ctx, order.Id, api.RefundRequest{}))
	fmt.Println("refunded:", result(refunded.JSON200, refunded.Body).Status)

	// With async booking, the response is 202, and the order can still be rejected.
	queued := buy(ctx, client, create(ctx, client, "redis-lua", "async"), "bob")
	fmt.Println("queued:", queued.Status)
	for queued.Status == "ACCEPTED" {
		time.Sleep(200 * time.Millisecond)
		read := must(client.ReadOrderWithResponse(ctx, queued.Id, &api.ReadOrderParams{UserId: &queued.UserId}))
		queued = result(read.JSON200, read.Body)
	}
	fmt.Println("polled:", queued.Status)

	for {
		select {
		case event := <-events:
			if event.Type == "order.closed" && event.Data.Id == order.Id {
				fmt.Println("verified:", event.Type)
				return
			}
		case <-ctx.Done():
			log.Fatal("the refund's event did not arrive")
		}
	}
}

func authorize(_ context.Context, request *http.Request) error {
	request.Header.Set("Authorization", "Bearer "+os.Getenv("FLASHLOCK_OPERATOR_TOKEN"))
	return nil
}

func create(ctx context.Context, client *api.ClientWithResponses, strategy api.StrategyKind, booking api.Booking) uuid.UUID {
	settings := api.NewActivity{Strategy: strategy, Booking: &booking, Skus: []api.SkuStock{{Sku: "tea", Stock: 100}}}
	created := must(client.CreateActivityWithResponse(ctx, settings))
	return result(created.JSON201, created.Body).Id
}

// buy repeats the request with the same idempotency key until it is decided.
func buy(ctx context.Context, client *api.ClientWithResponses, activity uuid.UUID, user string) api.Order {
	cart := api.PurchaseRequest{UserId: user, Lines: []api.Line{{Sku: "tea", Quantity: 1}}}
	key := &api.PurchaseParams{IdempotencyKey: uuid.NewString()}
	for ctx.Err() == nil {
		response, err := client.PurchaseWithResponse(ctx, activity, key, cart)
		if err != nil {
			fmt.Println("retrying after:", err)
			time.Sleep(time.Second)
			continue
		}
		if status := response.StatusCode(); status < 500 && status != 408 && status != 429 {
			return result(cmp.Or(response.JSON201, response.JSON202, response.JSON200), response.Body)
		}

		// A proxy's error page has neither a problem type nor Retry-After.
		var problem api.Problem
		_ = json.Unmarshal(response.Body, &problem)
		fmt.Println("retrying after:", problem.Type)
		waitS, _ := strconv.Atoi(response.HTTPResponse.Header.Get("Retry-After"))
		time.Sleep(time.Duration(max(waitS, 1)) * time.Second)
	}
	log.Fatal("the purchase is still undecided")
	return api.Order{}
}

// receiveEvents serves the webhook. A real receiver would store each event before it responds, and skip a
// repeated webhook-id.
func receiveEvents(address string) <-chan api.OrderEvent {
	webhook := must(webhooks.NewWebhook(os.Getenv("FLASHLOCK_WEBHOOK_SECRET")))
	events := make(chan api.OrderEvent, 100)
	receive := func(response http.ResponseWriter, request *http.Request) {
		var event api.OrderEvent
		body, err := io.ReadAll(request.Body)
		if err != nil || webhook.Verify(body, request.Header) != nil || json.Unmarshal(body, &event) != nil {
			response.WriteHeader(http.StatusUnauthorized)
			return
		}
		events <- event
	}
	go http.Serve(must(net.Listen("tcp", address)), http.HandlerFunc(receive))
	return events
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// result returns the decoded response, or exits with the problem that was sent instead.
func result[T any](value *T, body []byte) T {
	if value == nil {
		log.Fatal(string(body))
	}
	return *value
}
