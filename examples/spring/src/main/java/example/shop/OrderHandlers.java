package example.shop;

import example.postrider.EventHandler;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

@Configuration
class OrderHandlers {
    @Bean
    EventHandler<Order> orderCreated(CustomerTotals totals) {
        return new EventHandler<>("OrderCreated", Order.class, event -> totals.add(event.payload()));
    }
}
