package similar

import (
	"strings"
	"testing"
)

func TestResembles(t *testing.T) {
	for want, pairs := range map[bool]string{
		true: `OrderPaid=order-paid OrderPaid=ORDER_PAID a.b=AB OrderPaid=OrderPiad OrderPaid=OrderPad OrderPaid=OrderPaidd OrderPaid=XrderPaid
			OrderPaid=OrderPadi email=emal Paid=PaidV2 Paid=paid.v12 Paid=Paid2 PaidV1=PaidV22 Paid=Paid:1.0 Paid=Paid/version-3 Paid=Paid.v1beta2
			InDev=InDev2 InDev=InDevV2 UserRegisterd=UserRegisteredV2 Größe=GRÖSE 订单已支付=订单己支付`,
		false: `UserCreated=UserUpdated OrderPaid=OrderRepaid OrderPaid=OrderPaidOut Paid=Said card=cart abcde=badce 1001=1002 100001=100002 -=_ 订单=订货`,
	} {
		for pair := range strings.FieldsSeq(pairs) {
			a, b, _ := strings.Cut(pair, "=")
			if FoldType(a).Resembles(FoldType(b)) != want || FoldType(b).Resembles(FoldType(a)) != want {
				t.Errorf("%s: want %t in both directions", pair, want)
			}
		}
	}
}
