package manual;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Table;

@Entity
@Table(name = "orders")
class Order {
    @Id
    String no;
    String sku;
    boolean paid;
    String reminderId;

    Order() {}

    Order(String no, String sku) {
        this.no = no;
        this.sku = sku;
    }
}
