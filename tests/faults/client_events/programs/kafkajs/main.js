// A producer and a group consumer on KafkaJS. ../../application.py describes the input and output.
const readline = require("node:readline");
const { Kafka } = require("kafkajs");

async function main(bootstrap, groupId, ...topics) {
  const logCreator = () => ({ log }) => console.error(log.timestamp, log.message, log.error ?? "");
  const kafka = new Kafka({ brokers: bootstrap.split(","), logCreator });
  const consumer = kafka.consumer({ groupId });
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || console.log("ended consumer"));
  await consumer.connect();
  await consumer.subscribe({ topics });
  await consumer.run({ eachMessage: async ({ message }) => console.log(`read ${message.value}`) });

  const producer = kafka.producer();
  await producer.connect();
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [topic, value] = line.split(" ");
    producer.send({ topic, messages: [{ key: value, value }] }).then(
      () => console.log(`acknowledged ${value}`),
      (error) => {
        console.error(`producer: ${error}`);
        console.log(`rejected ${value}`);
      },
    );
  }
  process.exit();
}

main(...process.argv.slice(2));
