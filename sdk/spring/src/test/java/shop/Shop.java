package shop;

import org.springframework.boot.autoconfigure.SpringBootApplication;

/** The tests' service with JPA, MyBatis and Flyway. */
@SpringBootApplication
public class Shop {}
