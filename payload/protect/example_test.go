package protect_test

import (
	"fmt"
	"log"

	"github.com/postrider/postrider/payload/protect"
)

func ExampleProtector_Apply() {
	keys, err := protect.LoadEncryptionKeys("testdata/keys.json")
	if err != nil {
		log.Fatal(err)
	}
	rules, err := protect.New(protect.Options{EncryptionKeys: keys, Rules: []protect.Rule{
		{EventType: "*", Drop: []string{"$.password"}},
		{EventType: "OrderCreated", Mask: []string{"$.cards[*].number"}, Encrypt: []string{"$.phone"}},
	}})
	if err != nil {
		log.Fatal(err)
	}
	// A writer makes this call if rules.Apply is in its outbox.Options.Transforms.
	payload, err := rules.Apply("e-1", "OrderCreated", []byte(`{"total":9.90,"password":"x","cards":[{"number":"4111"}],"phone":"555-0100"}`))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(payload))
	// Output: {"total":9.90,"cards":[{"number":"***"}],"phone":{"$encrypted":"AQAAAAHK1ejy7v9DGNCK19weDx63Esnqsg1t5E+7Mg=="}}
}

func ExampleEncryptionKeys_Decrypt() {
	keys, err := protect.LoadEncryptionKeys("testdata/keys.json")
	if err != nil {
		log.Fatal(err)
	}
	// A consumer makes this call if keys.Decrypt is its consumer.Options.Decrypt.
	payload, err := keys.Decrypt("e-1", []byte(`{"phone":{"$encrypted":"AQAAAAHK1ejy7v9DGNCK19weDx63Esnqsg1t5E+7Mg=="}}`))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(payload))
	// Output: {"phone":"555-0100"}
}
