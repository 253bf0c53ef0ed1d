import com.github.dockerjava.api.command.CreateContainerCmd;
import com.github.dockerjava.api.model.ExposedPort;
import com.github.dockerjava.api.model.Ports;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.utility.DockerImageName;

/**
 * Starts a container of one of Testcontainers' classes for Kafka, prints its bootstrap servers, and stops it when standard
 * input ends: StartKafka CLASS IMAGE IN_PLACE_OF [METHOD]...
 */
class StartKafka {
    public static void main(String[] arguments) throws Exception {
        DockerImageName image = DockerImageName.parse(arguments[1]).asCompatibleSubstituteFor(arguments[2]);
        // By name, since not every version has every class.
        Class<?> kind = Class.forName(arguments[0]);
        try (var container = (GenericContainer<?>) kind.getConstructor(DockerImageName.class).newInstance(image)) {
            for (int i = 3; i < arguments.length; i++) {
                kind.getMethod(arguments[i]).invoke(container);
            }
            container.withCreateContainerCmdModifier(StartKafka::publishOnThisHostOnly);
            container.start();
            System.out.println("bootstrap " + kind.getMethod("getBootstrapServers").invoke(container));
            System.in.read();
        }
    }

    private static void publishOnThisHostOnly(CreateContainerCmd command) {
        Ports ports = new Ports();
        for (ExposedPort port : command.getExposedPorts()) {
            ports.bind(port, Ports.Binding.bindIp("127.0.0.1"));
        }
        command.getHostConfig().withPublishAllPorts(false).withPortBindings(ports);
    }
}
