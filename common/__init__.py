"""Small helpers that know nothing of Kafka, and import no other package."""
