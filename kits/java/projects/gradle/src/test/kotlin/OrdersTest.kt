import minikafka.Api.PRODUCE
import minikafka.Cluster
import minikafka.MiniKafka
import org.apache.kafka.clients.producer.KafkaProducer
import org.apache.kafka.clients.producer.ProducerRecord
import org.apache.kafka.common.serialization.StringSerializer
import org.junit.jupiter.api.Assertions.assertEquals
import org.junit.jupiter.api.RepeatedTest

@MiniKafka(topics = ["orders"])
class OrdersTest {
    @RepeatedTest(4)
    fun `one record though the response is lost`(kafka: Cluster) {
        kafka.`when`(PRODUCE).topic("orders").closeAfterwards().times(1)
        KafkaProducer(kafka.client().properties(), StringSerializer(), StringSerializer()).use {
            it.send(ProducerRecord("orders", "7")).get()
        }
        assertEquals(listOf("7"), kafka.records("orders").map { it.valueText() })
    }
}
