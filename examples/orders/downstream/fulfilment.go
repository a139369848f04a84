package downstream

import "github.com/postrider/postrider/examples/orders/event"

// fulfilment plans a shipment for each order, lets it go once the order is paid, and stops it when the order comes to
// nothing.
func fulfilment(s statements) *Service {
	plan := s.sql(`INSERT INTO shipments (order_no, parcels, state) VALUES (?, ?, 'WAITING')`)
	contact := s.sql(`INSERT INTO shipment_contacts (order_no, phone) VALUES (?, ?)`)
	// A payment that comes behind the cancellation, because a person sent it again, must not let the parcels go.
	move := s.sql(`UPDATE shipments SET state = ? WHERE order_no = ? AND state <> 'STOPPED'`)
	to := func(state string) func(event.Changed) []Statement {
		return func(e event.Changed) []Statement { return change(move, state, e.OrderNo) }
	}
	return &Service{
		Name: "fulfilment", Table: "shipments", Paid: to("READY"), Failed: to("STOPPED"), Cancelled: to("STOPPED"),
		Created: func(e event.Created) []Statement {
			shipment := add(plan, e.OrderNo, len(e.Items))
			if e.Phone == "" {
				return shipment
			}
			return append(shipment, add(contact, e.OrderNo, string(e.Phone))...)
		},
	}
}
