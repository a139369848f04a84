package shop

import com.fasterxml.jackson.annotation.JsonSubTypes
import com.fasterxml.jackson.annotation.JsonTypeInfo
import java.time.Instant
import java.util.UUID

abstract class KotlinBase(val id: UUID = UUID.randomUUID(), val at: Instant = Instant.now())

data class KotlinPlaced(val no: String, val cents: Long, val isGift: Boolean) : KotlinBase()

data class KotlinDefaults(val no: String, val count: Int = 1, val note: String? = null) {
    var version: Int = 0
    val label: String get() = "order $no"
}

data class KotlinGift(val isGift: Boolean)

@JvmInline
value class Cents(val value: Long)

@JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "kind")
@JsonSubTypes(JsonSubTypes.Type(ByCard::class, name = "card"), JsonSubTypes.Type(InCash::class, name = "cash"))
sealed interface KotlinMethod

data class ByCard(val last4: String) : KotlinMethod

data object InCash : KotlinMethod

data class KotlinPage<T>(val items: List<T>)

data class KotlinPaid(val total: Cents, val methods: KotlinPage<KotlinMethod>)

sealed class Untagged {
    data class One(val no: String) : Untagged()
}

fun samples(): List<Any> = listOf(
    KotlinPlaced("1", 0, true),
    KotlinDefaults("1", 2).apply { version = 4711 },
    KotlinPaid(Cents(1999), KotlinPage(listOf(ByCard("4242"), InCash))),
)
