import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Base64;

import com.google.re2j.Pattern;
import com.google.re2j.PatternSyntaxException;

/** For each line, a pattern in base64 and names after it: a 1 or 0 for each name, or the cause why it is no pattern. */
public class PatternOracle {
    public static void main(String[] arguments) throws IOException {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            try {
                byte[] pattern = Base64.getDecoder().decode(words[0]);
                Pattern compiled = Pattern.compile(new String(pattern, StandardCharsets.UTF_8));
                StringBuilder answers = new StringBuilder();
                for (int i = 1; i < words.length; i++) {
                    answers.append(compiled.matcher(words[i]).matches() ? "1" : "0");
                }
                System.out.println(answers);
            } catch (PatternSyntaxException error) {
                System.out.println(error.getDescription());
            }
        }
    }
}
