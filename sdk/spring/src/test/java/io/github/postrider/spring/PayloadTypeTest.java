package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.Servers.Scratch;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.schema.OutboxTable;
import io.github.postrider.spring.internal.schema.Schema;
import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;

class PayloadTypeTest {
    @ParameterizedTest
    @CsvSource({", json", "bytes, bytea"})
    void newOutboxHasJsonUnlessBytesAreChosen(String chosen, String column) {
        var settings = new HashMap<>(Map.of("postrider.initialize-schema", "always"));
        settings.computeIfAbsent("postrider.payload-type", key -> chosen);
        var properties = new Binder(new MapConfigurationPropertySource(settings))
                .bindOrCreate("postrider", PostriderProperties.class);
        try (Scratch database = Servers.create(Database.POSTGRES)) {
            new Schema(database.jdbc().getDataSource(), properties.initializeSchema(), null, properties.payloadType())
                    .afterSingletonsInstantiated();
            assertThat(OutboxTable.describe(database.jdbc(), Database.POSTGRES, null, "outbox_events").type("payload"))
                    .isEqualTo(column);
        }
    }
}
