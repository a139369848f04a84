package example.shop;

import io.github.postrider.spring.PostriderHandler;
import org.springframework.stereotype.Component;

@Component
class OrderHandlers {
    private final CustomerTotals totals;

    OrderHandlers(CustomerTotals totals) {
        this.totals = totals;
    }

    @PostriderHandler("OrderCreated")
    void on(Order order) {
        totals.add(order);
    }
}
