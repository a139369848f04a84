package example.shop;

import example.postrider.PostriderConfiguration;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.annotation.Import;

@SpringBootApplication
@Import(PostriderConfiguration.class)
public class ShopApplication {
    public static void main(String[] args) {
        // The shop runs on either database, and a profile selects its own SQL and driver settings.
        boolean postgres = System.getenv().getOrDefault("DATABASE_URL", "").startsWith("postgresql:");
        new SpringApplicationBuilder(ShopApplication.class).profiles(postgres ? "postgresql" : "mysql").run(args);
    }
}
