package example.shop;

import static java.util.stream.Collectors.joining;

import jakarta.validation.Valid;
import java.util.Locale;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.http.HttpStatus;
import org.springframework.http.ProblemDetail;
import org.springframework.http.converter.HttpMessageNotReadableException;
import org.springframework.web.bind.MethodArgumentNotValidException;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.ResponseStatus;
import org.springframework.web.bind.annotation.RestController;

@RestController
class ShopController {
    record Placed(String orderNo, String eventId) {}

    private final OrderService orders;
    private final CustomerTotals totals;

    ShopController(OrderService orders, CustomerTotals totals) {
        this.orders = orders;
        this.totals = totals;
    }

    @PostMapping("/orders")
    @ResponseStatus(HttpStatus.CREATED)
    Placed place(@Valid @RequestBody Order order) {
        return new Placed(order.orderNo(), orders.place(order));
    }

    @GetMapping("/customers/{customer}")
    CustomerTotals.Total total(@PathVariable String customer) {
        return totals.of(customer);
    }

    @ExceptionHandler
    ProblemDetail unreadable(HttpMessageNotReadableException e) {
        return ProblemDetail.forStatusAndDetail(HttpStatus.BAD_REQUEST, e.getMessage());
    }

    @ExceptionHandler
    ProblemDetail invalid(MethodArgumentNotValidException e) {
        String causes = e.getFieldErrors().stream()
                .map(error -> jsonName(error.getField()) + ": " + error.getDefaultMessage())
                .sorted()
                .collect(joining("; "));
        return ProblemDetail.forStatusAndDetail(HttpStatus.BAD_REQUEST, causes);
    }

    @ExceptionHandler
    ProblemDetail duplicate(DuplicateKeyException e) {
        return ProblemDetail.forStatusAndDetail(HttpStatus.CONFLICT, "an order with this order_no already exists");
    }

    @ExceptionHandler
    ProblemDetail overLimit(OrderService.OverLimitException e) {
        return ProblemDetail.forStatusAndDetail(HttpStatus.valueOf(422), e.getMessage());
    }

    private static String jsonName(String field) {
        return field.replaceAll("([A-Z])", "_$1").toLowerCase(Locale.ROOT);
    }
}
