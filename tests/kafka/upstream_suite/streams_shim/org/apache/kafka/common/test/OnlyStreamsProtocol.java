package org.apache.kafka.common.test;

import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Leaves out the cases of Kafka Streams' tests whose parameters choose the classic protocol. */
public class OnlyStreamsProtocol implements ExecutionCondition {
    private static final Pattern CLASSIC = Pattern.compile("(?i)classic|Protocol(Enabled)? ?= ?false");

    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        return CLASSIC.matcher(context.getDisplayName()).find()
            ? ConditionEvaluationResult.disabled("a case of the classic protocol")
            : ConditionEvaluationResult.enabled(null);
    }
}
