// A configurable producer and consumer on KafkaJS. ../../comparison/workload.py describes the input and output.
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka } = require("kafkajs");

const pairs = process.argv.slice(2).map((each) => each.split("="));
const options = Object.fromEntries(pairs.map(([name, value]) => [name, /^\d+$/.test(value) ? Number(value) : value]));
const kafka = new Kafka({
  brokers: [options.bootstrap],
  clientId: options.topic,
  requestTimeout: options.timeout_ms,
  connectionTimeout: options.timeout_ms,
  retry: { retries: 10, maxRetryTime: 2000 },
  logCreator: () => ({ log }) => console.error(log.timestamp, log.message, log.error ?? ""),
});

async function consume() {
  const consumer = kafka.consumer({
    groupId: options.topic,
    sessionTimeout: 120000,
    metadataMaxAge: options.refresh_ms,
    maxWaitTimeInMs: 500,
    readUncommitted: options.isolation === "read_uncommitted",
    ...(options.fetch_bytes && { maxBytesPerPartition: options.fetch_bytes, minBytes: options.fetch_min_bytes }),
  });
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || console.log("ended consumer"));
  await consumer.subscribe({ topic: options.topic, fromBeginning: true });
  let pauses = options.pauses;
  await consumer.run({
    eachBatch: async ({ batch }) => {
      console.log(["polled", ...batch.messages.map((each) => each.key)].join(" "));
      if (pauses-- > 0) await sleep(options.pause_ms);
    },
  });
}

// KafkaJS does not batch, so the records that arrive during a send go into the next one.
async function produce(producer, queue) {
  for (; ; await sleep(options.batch_bytes ? 100 : 10)) {
    if (!queue.length) continue;
    const { topic } = queue[0];
    const other = queue.findIndex((each) => each.topic !== topic);
    const messages = queue.splice(0, other < 0 ? queue.length : other).map((each) => each.message);
    const outcome = await producer.send({ topic, messages }).then(
      () => "acknowledged",
      (error) => (console.error(`producer: ${error}`), "rejected"),
    );
    for (const { key } of messages) console.log(`${outcome} ${key}`);
  }
}

async function main() {
  const producer = kafka.producer({ metadataMaxAge: options.refresh_ms });
  const queue = [];
  await producer.connect();
  produce(producer, queue);
  console.log("ready");
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, topic, key, padding] = line.split(" ");
    if (command === "consume") consume();
    else queue.push({ topic, message: { key, value: key + " ".repeat(padding), partition: 0 } });
  }
  process.exit();
}

main();
