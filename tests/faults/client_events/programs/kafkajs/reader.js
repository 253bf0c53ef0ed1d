// Consumers on KafkaJS that start at given offsets. ../../aged/readers.py describes the arguments and output.
const { Kafka } = require("kafkajs");

const hex = (bytes) => bytes?.toString("hex") ?? "";

async function consume(bootstrap, [name, isolation, fetchBytes, ...pairs]) {
  const logCreator = () => ({ log }) => console.error(log.timestamp, log.message, log.error ?? "");
  const kafka = new Kafka({ brokers: [bootstrap], clientId: name, connectionTimeout: 120000, logCreator });
  const consumer = kafka.consumer({
    groupId: `${name}-${process.pid}`,
    sessionTimeout: 120000,
    maxWaitTimeInMs: 500,
    maxBytesPerPartition: Number(fetchBytes),
    readUncommitted: isolation === "read_uncommitted",
  });
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || console.log(`ended ${name}`));
  const starts = pairs.map((each) => each.split("="));
  await consumer.subscribe({ topics: starts.map(([topic]) => topic) });
  // It accepts a seek only after `run`, and would begin to fetch if that were awaited.
  consumer.run({
    eachMessage: async ({ topic, message }) =>
      console.log(`read ${name} ${topic} ${message.offset} ${hex(message.key)}:${hex(message.value)}`),
  });
  for (const [topic, offset] of starts) consumer.seek({ topic, partition: 0, offset });
}

const [bootstrap, ...consumers] = process.argv.slice(2);
for (const each of consumers) consume(bootstrap, each.split(","));
process.stdin.on("end", () => process.exit()).resume();
