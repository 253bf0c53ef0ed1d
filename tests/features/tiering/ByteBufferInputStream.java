package org.apache.kafka.common.utils;

import java.io.InputStream;
import java.nio.ByteBuffer;

/** Kafka 4.4.0 has moved this class to another package, but version 1.0.0 of Aiven's plug-in still looks for it here. */
public final class ByteBufferInputStream extends InputStream {
    private final ByteBuffer source;

    public ByteBufferInputStream(ByteBuffer source) {
        this.source = source;
    }

    @Override
    public int read() {
        return source.hasRemaining() ? Byte.toUnsignedInt(source.get()) : -1;
    }
}
