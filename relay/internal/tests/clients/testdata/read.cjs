const { Kafka, logLevel } = require("kafkajs");

const [, brokers, topic, groupId, mode] = process.argv.slice(2);
const kafka = new Kafka({ brokers: brokers.split(","), logLevel: logLevel.NOTHING });
const consumer = kafka.consumer(mode === "committed" ? { groupId, readUncommitted: false } : { groupId });
consumer.on(consumer.events.CRASH, (event) => console.error(event.payload.error));

async function main() {
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message }) => {
      const id = Object.keys(message.headers).length ? message.headers.event_id.toString() : "-";
      console.log(id);
      if (id === "end") consumer.disconnect();
    },
  });
}

main();
