package example.shop;

import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;

@SpringBootApplication
public class ShopApplication {
    public static void main(String[] args) {
        // The shop runs on either database, and a profile selects its own SQL and driver settings.
        boolean postgres = System.getenv().getOrDefault("DATABASE_URL", "").startsWith("postgresql:");
        new SpringApplicationBuilder(ShopApplication.class).profiles(postgres ? "postgresql" : "mysql").run(args);
    }
}
